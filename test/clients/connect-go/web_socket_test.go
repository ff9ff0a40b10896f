// Runs in a copy of examples/connect-go, with its generated code and its functions.
package main

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"os"
	"testing"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"lukechampine.com/blake3"

	caspb "example.com/app/gen/zako/v1/cas"
	"example.com/app/gen/zako/v1/cas/casconnect"
	digestpb "example.com/app/gen/zako/v1/digest"
	"example.com/app/gen/zako/v1/transport/transportconnect"
)

func TestWebSocket(t *testing.T) {
	server := os.Getenv("CAIRN_SERVER")
	client := connect.NewClient(connecthttp.NewTransport(http.DefaultClient, server, connecthttp.WithWebSocket()))
	transport := transportconnect.NewTransportClient(client)
	data := bytes.Repeat([]byte("over WebSocket"), 1<<20)
	hash := blake3.Sum256(data)
	digest := &digestpb.Digest{Blake3: hash[:], SizeBytes: uint64(len(data))}

	negotiation, err := casconnect.NewContentAddressableStorageClient(client).NegotiateBlobs(withToken())
	check(err)
	// The server ends the second upload early. Its handshake reuses the connection of a download.
	for _, want := range []int{1, 0} {
		check(negotiation.Send(&caspb.NegotiateBlobsRequest{BlobDigests: []*digestpb.Digest{digest}}))
		response, err := negotiation.Receive()
		check(err)
		if got := len(response.MissingBlobDigests); got != want {
			t.Fatalf("%d blobs are missing, want %d", got, want)
		}
		check(upload(transport, digest, data))
		stored, err := download(transport, digest, nil)
		check(err)
		if !bytes.Equal(stored, data) {
			t.Fatal("the blob differs")
		}
	}
	check(negotiation.CloseSend())
	if _, err := negotiation.Receive(); !errors.Is(err, io.EOF) {
		t.Fatalf("the negotiation ends with %v", err)
	}

	t.Setenv("CAIRN_TOKEN", "")
	if err := upload(transport, digest, data); connect.CodeOf(err) != connect.CodeUnauthenticated {
		t.Fatalf("an upload without a token ends with %v", err)
	}
}
