--
-- PostgreSQL database dump
--

-- Dumped from database version 15.18 (Debian 15.18-0+deb12u1)
-- Dumped by pg_dump version 15.18 (Debian 15.18-0+deb12u1)

SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;

SET default_tablespace = '';

SET default_table_access_method = heap;

--
-- Name: handled_calls; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.handled_calls (
    owner text NOT NULL,
    path text NOT NULL,
    ref text NOT NULL,
    outcome json,
    written_at timestamp with time zone DEFAULT now() NOT NULL
);


--
-- Name: latest_writes; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.latest_writes (
    owner text NOT NULL,
    sender text NOT NULL,
    target text NOT NULL,
    number bigint NOT NULL,
    written_at timestamp with time zone DEFAULT now() NOT NULL
);


--
-- Data for Name: handled_calls; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.handled_calls (owner, path, ref, outcome, written_at) FROM stdin;
zoë 😀	notes.save	number	{"id":7}	2027-01-08 18:54:50.16439+00
zoë 😀	notes.save	string	{"id":"é😀"}	2027-01-08 18:54:50.253758+00
zoë 😀	notes.save	nothing	{}	2027-01-08 18:54:50.293852+00
zoë 😀	notes.save	no input	{"digest":{"keyId":"GVvP_mvi","mac":"FdiXzQG3ASu2jaWMqL1B3N"}}	2027-01-08 18:54:50.358724+00
zoë 😀	notes.save	date	{"id":"2027-01-08T12:00:00.123Z","dates":1,"digest":{"keyId":"GVvP_mvi","mac":"SlFNV7W0zx1KLTwJbdKp0x"}}	2027-01-08 18:54:50.552701+00
zoë 😀	notes.save	json 😀	{"id":{"rows":[{"id":1,"at":"2027-01-08T12:00:00.123Z"}],"text":"2027-01-08T12:00:00.123Z","odd":"\\u0000\\"é","none":null},"dates":{"rows":{"0":{"at":1}}},"digest":{"keyId":"GVvP_mvi","mac":"Do8Kmd4rmMG8_ZbQT2l18h"}}	2027-01-08 18:54:50.594258+00
zoë 😀	notes.save	other values	{"id":["2027-01-08T12:00:00.123Z",0],"dates":{"0":1},"digest":{"keyId":"GVvP_mvi","mac":"u7WYXFZ5dUX5mNZ6qEk6yU"}}	2027-01-08 18:54:50.692356+00
zoë 😀	notes.save	shared	{"id":false,"digest":{"keyId":"GVvP_mvi","mac":"qmN2Q4vFSyG3OgUnVlx1km"}}	2027-01-08 18:54:50.777982+00
\.


--
-- Data for Name: latest_writes; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.latest_writes (owner, sender, target, number, written_at) FROM stdin;
zoë 😀	tab	text of item 7	999999999999998	2027-01-08 18:54:50.777982+00
\.


--
-- Name: handled_calls handled_calls_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.handled_calls
    ADD CONSTRAINT handled_calls_pkey PRIMARY KEY (owner, path, ref);


--
-- Name: latest_writes latest_writes_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.latest_writes
    ADD CONSTRAINT latest_writes_pkey PRIMARY KEY (owner, sender, target);


--
-- Name: handled_calls_written_at_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX handled_calls_written_at_idx ON public.handled_calls USING btree (written_at);


--
-- Name: latest_writes_written_at_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX latest_writes_written_at_idx ON public.latest_writes USING btree (written_at);


--
-- PostgreSQL database dump complete
--

