module github.com/lumeofs/lumeofs-go-sdk

go 1.27

require (
	github.com/klauspost/compress v1.21.1
	google.golang.org/protobuf v1.36.12
	lukechampine.com/blake3 v1.5.3
)

require (
	github.com/klauspost/cpuid/v2 v2.4.2 // indirect
	golang.org/x/sys v0.51.0 // indirect
)
