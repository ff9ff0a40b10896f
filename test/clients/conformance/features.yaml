# Features tested beyond the suite's defaults (all protocols over both HTTP versions, with and without TLS).
# Unsupported: bidirectional streams over HTTP/1.1 (supports_half_duplex_bidi_over_http1). The library behind the
# general handler responds with 505, because HTTP/1.1 is not full duplex.
features:
  supports_tls_client_certs: true
