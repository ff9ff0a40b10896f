version: v2
inputs:
  - directory: ../../proto
    paths: [../../proto/cairn/v1, ../../proto/zako]
managed:
  enabled: true
  override:
    - file_option: go_package_prefix
      value: example.com/app/gen
plugins:
  - local: [go, tool, protoc-gen-go]
    out: gen
    opt: paths=source_relative
  - local: [go, tool, protoc-gen-connect-go]
    out: gen
    opt: paths=source_relative
