module cairn/file-client

go 1.27

require github.com/lumeofs/lumeofs-go-sdk v0.0.0

replace github.com/lumeofs/lumeofs-go-sdk => ../../sdk/go
