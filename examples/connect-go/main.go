// Stores a file unless the server has it, and reads a range of it, with a stock Connect client.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"slices"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"lukechampine.com/blake3"

	cairnv1 "example.com/app/gen/cairn/v1"
	"example.com/app/gen/cairn/v1/cairnv1connect"
	digestpb "example.com/app/gen/zako/v1/digest"
	rangepb "example.com/app/gen/zako/v1/range"
	pb "example.com/app/gen/zako/v1/transport"
	"example.com/app/gen/zako/v1/transport/transportconnect"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: go run . FILE")
	}
	server := cmp.Or(os.Getenv("CAIRN_SERVER"), "http://127.0.0.1:9000")
	client := connect.NewClient(connecthttp.NewTransport(http.DefaultClient, server))
	blobs, transport := cairnv1connect.NewBlobServiceClient(client), transportconnect.NewTransportClient(client)

	data, err := os.ReadFile(os.Args[1])
	check(err)
	hash := blake3.Sum256(data)
	digest := &digestpb.Digest{Blake3: hash[:], SizeBytes: uint64(len(data))}

	found, err := blobs.FindMissing(withToken(), &cairnv1.FindMissingRequest{Digests: []*digestpb.Digest{digest}})
	check(err)
	if len(found.Missing) > 0 {
		check(upload(transport, digest, data))
		fmt.Println("uploaded")
	} else {
		fmt.Println("already stored")
	}

	part, err := download(transport, digest, &rangepb.BlobRange{Start: 7, Length: new(uint64(5))})
	check(err)
	fmt.Printf("bytes 7 to 11: %s\n", part)
}

func upload(transport transportconnect.TransportClient, digest *digestpb.Digest, data []byte) error {
	stream, err := transport.Upload(withToken())
	if err != nil {
		return err
	}
	requests := []*pb.UploadRequest{{Payload: &pb.UploadRequest_Metadata{Metadata: &pb.BlobResource{Digest: digest}}}}
	for chunk := range slices.Chunk(data, 1<<20) {
		requests = append(requests, &pb.UploadRequest{Payload: &pb.UploadRequest_Chunk{Chunk: chunk}})
	}
	for _, request := range requests {
		if stream.Send(request) != nil {
			break // CloseAndReceive returns the cause.
		}
	}
	// Another client may have stored the blob since FindMissing.
	if _, err := stream.CloseAndReceive(); connect.CodeOf(err) != connect.CodeAlreadyExists {
		return err
	}
	return nil
}

func download(transport transportconnect.TransportClient, digest *digestpb.Digest, part *rangepb.BlobRange) ([]byte, error) {
	stream, err := transport.Download(withToken(), &pb.DownloadRequest{Metadata: &pb.BlobResource{Digest: digest, Range: part}})
	if err != nil {
		return nil, err
	}
	defer stream.Close()
	var data []byte
	for {
		piece, err := stream.Receive()
		if errors.Is(err, io.EOF) {
			return data, nil
		} else if err != nil {
			return nil, err
		}
		data = append(data, piece.Data...)
	}
}

// withToken returns the context for one call.
func withToken() context.Context {
	ctx, call := connect.NewClientContext(context.Background())
	if token := os.Getenv("CAIRN_TOKEN"); token != "" {
		call.RequestHeader().Set("Authorization", "Bearer "+token)
	}
	return ctx
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
