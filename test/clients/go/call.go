// Makes one unary call with raw message bytes, and prints the result. See ../grpc.nightly.system.test.ts.
package main

import (
	"context"
	"encoding/hex"
	"fmt"
	"os"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
)

type asBytes struct{}

func (asBytes) Name() string { return "proto" }

func (asBytes) Marshal(message any) ([]byte, error) { return *message.(*[]byte), nil }

func (asBytes) Unmarshal(data []byte, message any) error {
	*message.(*[]byte) = append([]byte{}, data...)
	return nil
}

func main() {
	address, method := os.Args[1], os.Args[2]
	request, err := hex.DecodeString(os.Args[3])
	if err != nil {
		panic(err)
	}
	options := []grpc.DialOption{grpc.WithTransportCredentials(insecure.NewCredentials())}
	for _, authority := range os.Args[4:] {
		options = append(options, grpc.WithAuthority(authority))
	}
	connection, err := grpc.NewClient(address, options...)
	if err != nil {
		panic(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var response []byte
	ended := status.Convert(connection.Invoke(ctx, method, &request, &response, grpc.ForceCodec(asBytes{})))
	fmt.Printf("%d\n%x\n%s\n", ended.Code(), response, ended.Message())
}
