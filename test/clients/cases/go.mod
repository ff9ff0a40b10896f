module cairn/sdk-cases

go 1.27

require github.com/lumeofs/lumeofs-go-sdk v0.0.0

require (
	github.com/klauspost/compress v1.21.1 // indirect
	github.com/klauspost/cpuid/v2 v2.4.2 // indirect
	golang.org/x/sys v0.51.0 // indirect
	google.golang.org/protobuf v1.36.12 // indirect
	lukechampine.com/blake3 v1.5.3 // indirect
)

replace github.com/lumeofs/lumeofs-go-sdk => ../../../sdk/go
