// This program transfers files with one client: transfer URL [put|get|sync NAME PATH | cp NAME NEW_NAME | like BASE PATH]...
package main

import (
	"context"
	"log"
	"os"
	"slices"
	"time"

	"github.com/lumeofs/lumeofs-go-sdk/cairn"
)

func main() {
	ctx := context.Background()
	client := must(cairn.ConnectWith(os.Args[1], cairn.Config{RetryInterval: time.Millisecond}))
	for step := range slices.Chunk(os.Args[2:], 3) {
		if step[0] == "put" {
			must(client.UploadFrom(ctx, step[1], must(os.Open(step[2])), cairn.UploadOptions{}))
		} else if step[0] == "sync" {
			must(client.Sync(ctx, step[2], cairn.SyncOptions{Name: step[1]}))
		} else if step[0] == "like" {
			must(client.PutFrom(ctx, must(os.Open(step[2])), cairn.PutOptions{Like: must(cairn.ParseHash(step[1]))}))
		} else if step[0] == "cp" {
			must(client.Copy(ctx, step[1], step[2], cairn.CopyOptions{IfExists: cairn.IfExistsFail}))
		} else {
			must(client.DownloadTo(ctx, step[1], must(os.Create(step[2])), cairn.DownloadOptions{}))
		}
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(cairn.CodeOf(err), ": ", err)
	}
	return value
}
