// This program transfers files with one client:
//
//	transfer TARGET_AS_JSON [put|batch|get NAME PATH | sync|checkout NAME[#FOLDER] PATH | cp NAME NEW_NAME | like BASE PATH]...
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/lumeofs/lumeofs-go-sdk/cairn"
	"github.com/lumeofs/lumeofs-go-sdk/cairn/files"
)

func main() {
	ctx := context.Background()
	var target struct {
		URL, Token, IfExists, IfMatch string
		TimeoutMilliseconds           time.Duration
		Replace, Force, Delete        bool
		ExpectedVersion               *int
	}
	must(0, json.Unmarshal([]byte(os.Args[1]), &target))
	client := must(cairn.ConnectWith(target.URL, cairn.Config{
		Token: target.Token, Timeout: target.TimeoutMilliseconds * time.Millisecond, RetryInterval: time.Millisecond,
	}))
	for step := range slices.Chunk(os.Args[2:], 3) {
		name, folder, _ := strings.Cut(step[1], "#")
		if step[0] == "put" {
			options := cairn.UploadOptions{IfExists: target.IfExists, IfMatch: target.IfMatch}
			must(client.UploadFrom(ctx, step[1], must(os.Open(step[2])), options))
		} else if step[0] == "batch" {
			batch := []files.NamedContent{{FileName: step[1], Content: must(os.Open(step[2]))}}
			must(0, must(client.UploadBatch(ctx, batch, target.IfExists))[0].Err)
		} else if step[0] == "sync" {
			options := cairn.SyncOptions{Name: name, Into: folder, Replace: target.Replace, ExpectedVersion: target.ExpectedVersion}
			fmt.Println(must(client.Sync(ctx, step[2], options)).Version)
		} else if step[0] == "checkout" {
			options := cairn.CheckoutOptions{Path: folder, Overwrite: target.Force, Delete: target.Delete}
			if root, err := cairn.ParseHash(name); err == nil {
				must(0, client.Checkout(ctx, root, step[2], options))
			} else {
				must(0, client.CheckoutVersion(ctx, must(client.FindTree(ctx, name)), step[2], options))
			}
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
