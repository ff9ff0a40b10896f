module github.com/lumeofs/lumeofs-go-sdk

go 1.23

require (
	github.com/klauspost/compress v1.18.0
	google.golang.org/protobuf v1.36.9
	lukechampine.com/blake3 v1.4.1
)

require github.com/klauspost/cpuid/v2 v2.0.9 // indirect
