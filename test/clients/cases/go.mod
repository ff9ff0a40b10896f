module cairn/sdk-cases

go 1.23

require github.com/lumeofs/lumeofs-go-sdk v0.0.0

require (
	github.com/klauspost/compress v1.18.0 // indirect
	github.com/klauspost/cpuid/v2 v2.0.9 // indirect
	google.golang.org/protobuf v1.36.9 // indirect
	lukechampine.com/blake3 v1.4.1 // indirect
)

replace github.com/lumeofs/lumeofs-go-sdk => ../../../sdk/go
