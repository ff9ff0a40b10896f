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
  # 0.1.0 declared no Go packages, so no Go code can have been generated from it unmodified.
  except:
    - FILE_SAME_GO_PACKAGE
