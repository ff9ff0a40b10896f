package client_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/lumeofs/lumeofs-go-sdk/client"
)

func Example() {
	ctx := context.Background()
	c, err := client.NewClient(client.Config{MasterAddr: []string{"127.0.0.1:9000"}})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	fileID, err := c.Upload(ctx, "hello.txt", []byte("Hello, LumeoFS!"))
	if err != nil {
		log.Fatal(err)
	}
	content, err := c.Download(ctx, fileID)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(string(content))
}

// An interrupted upload of a large file resumes, even after the program restarts.
func ExampleClient_UploadFrom() {
	c, err := client.NewClient(client.Config{MasterAddr: []string{"127.0.0.1:9000", "127.0.0.1:9002"}})
	if err != nil {
		log.Fatal(err)
	}
	image, err := os.Open("disk.img")
	if err != nil {
		log.Fatal(err)
	}
	defer image.Close()
	fileID, err := c.UploadFrom(context.Background(), "disk.img", image, client.UploadOptions{Resume: true})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(fileID)
}
