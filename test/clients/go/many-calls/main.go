// Repeats one call beside a download on the same channel. See ../../grpc-channels.nightly.system.test.ts.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"os"
	"strconv"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
)

type plan struct {
	Address, Method    string
	Count, Concurrency int
	Download           []byte
	Messages           [][]byte
}

type asBytes struct{}

func (asBytes) Name() string { return "proto" }

func (asBytes) Marshal(message any) ([]byte, error) { return message.([]byte), nil }

func (asBytes) Unmarshal([]byte, any) error { return nil }

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// send begins a call, and sends its whole request, unless the server ends the call first.
func send(channel *grpc.ClientConn, method string, messages ...[]byte) (grpc.ClientStream, error) {
	kind := &grpc.StreamDesc{ClientStreams: len(messages) > 1, ServerStreams: true}
	stream, err := channel.NewStream(context.Background(), kind, method, grpc.ForceCodec(asBytes{}))
	if err != nil {
		return nil, err
	}
	for _, message := range messages {
		if stream.SendMsg(message) != nil {
			break
		}
	}
	return stream, stream.CloseSend()
}

// finish reads the rest of a response, and returns its status code.
func finish(stream grpc.ClientStream, err error) string {
	for err == nil {
		err = stream.RecvMsg(nil)
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return strconv.Itoa(int(status.Code(err)))
}

func main() {
	var plan plan
	must(0, json.Unmarshal(must(os.ReadFile(os.Args[1])), &plan))
	channel := must(grpc.NewClient(plan.Address, grpc.WithTransportCredentials(insecure.NewCredentials())))
	download := must(send(channel, "/zako.v1.transport.Transport/Download", plan.Download))
	must(0, download.RecvMsg(nil))
	codes := make(chan string, plan.Count)
	var callers sync.WaitGroup
	for range plan.Concurrency {
		callers.Go(func() {
			for range plan.Count / plan.Concurrency {
				codes <- finish(send(channel, plan.Method, plan.Messages...))
			}
		})
	}
	callers.Wait()
	close(codes)
	calls := map[string]int{}
	for code := range codes {
		calls[code]++
	}
	must(0, json.NewEncoder(os.Stdout).Encode(map[string]any{"calls": calls, "download": finish(download, nil)}))
}
