version: v2
inputs:
  - directory: ../../proto
    paths: [../../proto/cairn/v1, ../../proto/zako]
plugins:
  - protoc_builtin: python
    protoc_path: [python, -m, grpc_tools.protoc, --grpc_python_out=.]
    out: .
