# Prometheus alerts for the metrics of fastify-websock/metrics, with their default prefix.
# List this file under `rule_files` in prometheus.yml.
#
# `increase` misses what a series has counted before its first scrape, such as a loss during startup
# or the first errors of a procedure. Each `unless … offset` adds those new series.
groups:
  - name: fastify-websock
    rules:
      - alert: WebsocketBrokerDisconnected
        expr: websocket_engine_connected == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }} has no broker, and is cut off from the other nodes'

      - alert: WebsocketPublicationsLost
        expr: |
          increase(websocket_engine_publications_lost_total[5m]) > 0
          or (websocket_engine_publications_lost_total > 0
            unless last_over_time(websocket_engine_publications_lost_total[1h] offset 5m))
        labels:
          severity: warning
        annotations:
          summary: 'Publications of {{ $labels.instance }} did not reach the broker'

      - alert: WebsocketHistoryUnconfirmed
        expr: |
          increase(websocket_kept_unconfirmed_total[5m]) > 0
          or (websocket_kept_unconfirmed_total > 0
            unless last_over_time(websocket_kept_unconfirmed_total[1h] offset 5m))
        labels:
          severity: warning
        annotations:
          summary: 'The broker did not confirm messages of {{ $labels.instance }} in time'

      - alert: WebsocketHistoryLost
        expr: |
          increase(websocket_kept_lost_total[5m]) > 0
          or (websocket_kept_lost_total > 0
            unless last_over_time(websocket_kept_lost_total[1h] offset 5m))
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }} has dropped messages of a topic with history'

      # Leaves out cancelled streams, because cancelling is the normal way to stop reading one.
      - record: status:websocket_requests:increase5m
        expr: |
          sum without (kind) (
            (
              (websocket_requests_total
                unless last_over_time(websocket_requests_total[1h] offset 5m))
              or increase(websocket_requests_total[5m])
            ) unless (
              websocket_requests_total{status="499"} and on (job, instance, route, kind)
              label_replace(websocket_procedure_calls_total{procedure_kind="stream"},
                "kind", "$1", "procedure", "(.*)")
            )
          )

      # Raise the share if your clients often cancel queries, as a search field does.
      - alert: WebsocketCallsFailing
        expr: |
          (sum without (status) (status:websocket_requests:increase5m{status=~"5..|499"}) >= 5)
          / sum without (status) (status:websocket_requests:increase5m) > 0.1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ $value | humanizePercentage }} of the calls to {{ $labels.route }}
            on {{ $labels.instance }} fail or time out
