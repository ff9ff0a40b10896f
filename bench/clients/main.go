// Reads `up PATH` or `down ID` lines from stdin, and prints the file id or the byte count for each.
package main

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/lumeofs/lumeofs-go-sdk/client"
)

func main() {
	ctx := context.Background()
	c, err := client.NewClient(client.Config{MasterAddr: os.Args[1:2], Token: os.Getenv("CAIRN_TOKEN")})
	check(err)
	fmt.Println("ready")
	for {
		var verb, what string
		if _, err := fmt.Scanln(&verb, &what); err == io.EOF {
			return
		}
		if verb == "up" {
			file, err := os.Open(what)
			check(err)
			id, err := c.UploadFrom(ctx, "file", file, client.UploadOptions{})
			check(err)
			check(file.Close())
			fmt.Println(id)
		} else {
			size, err := c.DownloadTo(ctx, what, io.Discard, client.DownloadOptions{})
			check(err)
			fmt.Println(size)
		}
	}
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
