package cairn_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/lumeofs/lumeofs-go-sdk/cairn"
)

func Example() {
	ctx := context.Background()
	c, err := cairn.Connect("http://127.0.0.1:9000")
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	fileID, err := c.Upload(ctx, "hello.txt", []byte("Hello, Cairn!"))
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
func Example_resume() {
	c, err := cairn.Connect("127.0.0.1:9000,127.0.0.1:9002")
	if err != nil {
		log.Fatal(err)
	}
	image, err := os.Open("disk.img")
	if err != nil {
		log.Fatal(err)
	}
	defer image.Close()
	fileID, err := c.UploadFrom(context.Background(), "disk.img", image, cairn.UploadOptions{Resume: true})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(fileID)
}
