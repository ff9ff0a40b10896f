version: v2
modules:
  - path: proto
lint:
  use:
    - STANDARD
  # Third-party protocols that Cairn implements: renaming anything in them would break their clients.
  ignore:
    - proto/zako
    - proto/grpc
    - proto/etcd
    - proto/hugo
    - proto/build
    - proto/google
    - proto/opentelemetry
breaking:
  use:
    # The strictest category: programs that were generated from a release also depend on its names, files and RPCs.
    - FILE
    - FIELD_NO_DELETE_UNLESS_NUMBER_RESERVED
  except:
    - FIELD_NO_DELETE
  # Only nodes call this service, and none calls its ListBlobs.
  ignore_only:
    RPC_NO_DELETE: [proto/cairn/v1/agent_service.proto]
    MESSAGE_NO_DELETE: [proto/cairn/v1/agent_service.proto]
