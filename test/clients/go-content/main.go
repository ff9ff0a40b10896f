// This program syncs or checks out a named tree, and prints its digest: go-content sync|checkout NAME DIRECTORY.
// It and its tests use the server in CAIRN_SERVER.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/lumeofs/lumeofs-go-sdk/cairn"
	"github.com/lumeofs/lumeofs-go-sdk/client"
)

func main() {
	ctx, name, directory := context.Background(), os.Args[2], os.Args[3]
	store := cairn.NewStore(must(client.NewClient(configOf(os.Getenv("CAIRN_SERVER")))))
	if os.Args[1] == "sync" {
		fmt.Println(must(store.Sync(ctx, directory, cairn.SyncOptions{Name: name})).Hash)
		return
	}
	tree := must(store.FindTree(ctx, name))
	check(store.Checkout(ctx, tree.Hash, directory, cairn.CheckoutOptions{Overwrite: true}))
	fmt.Println(tree.Hash)
}

func configOf(addresses ...string) client.Config {
	return client.Config{
		MasterAddr: addresses, Username: "root", Password: os.Getenv("CAIRN_PASSWORD"),
		Timeout: 4 * time.Minute, ConnectTimeout: time.Minute, RetryInterval: time.Millisecond,
	}
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
