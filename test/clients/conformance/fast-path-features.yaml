# What the RPC fast path serves of any method: POST requests with binary messages. TLS ends before either handler.
features:
  codecs: [CODEC_PROTO]
  compressions: [COMPRESSION_IDENTITY, COMPRESSION_GZIP, COMPRESSION_ZSTD]
  supports_tls: false
  supports_connect_get: false
