// Copies a file through the S3 listener with one of the two transfer managers of Amazon's SDK. The test checks that this program
// has the lines of docs/guides/data-tools.md.
//
//	s3-transfers transfermanager|manager KEY SOURCE TARGET
package main

import (
	"context"
	"log"
	"os"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/feature/s3/manager"
	"github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

func main() {
	ctx := context.Background()
	bucket, key := aws.String("files"), aws.String(os.Args[2])
	source, err := os.Open(os.Args[3])
	check(err)
	target, err := os.Create(os.Args[4])
	check(err)
	cfg, err := config.LoadDefaultConfig(ctx)
	check(err)
	client := s3.NewFromConfig(cfg, func(o *s3.Options) { o.UsePathStyle = true })
	if os.Args[1] == "manager" {
		_, err = manager.NewUploader(client).Upload(ctx, &s3.PutObjectInput{Bucket: bucket, Key: key, Body: source})
		check(err)
		_, err = manager.NewDownloader(client).Download(ctx, target, &s3.GetObjectInput{Bucket: bucket, Key: key})
	} else {
		transfers := transfermanager.New(client)
		_, err = transfers.UploadObject(ctx, &transfermanager.UploadObjectInput{Bucket: bucket, Key: key, Body: source})
		check(err)
		_, err = transfers.DownloadObject(ctx, &transfermanager.DownloadObjectInput{Bucket: bucket, Key: key, WriterAt: target})
	}
	check(err)
	check(target.Close())
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
