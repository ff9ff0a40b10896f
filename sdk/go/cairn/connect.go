// Package cairn stores and reads blobs, directory trees and versioned files on Cairn servers. Begin with Connect. Blobs
// and trees are verified against their BLAKE3 hashes before the caller sees them.
package cairn

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"os"
	"strings"

	"github.com/lumeofs/lumeofs-go-sdk/cairn/files"
)

const defaultServer = "http://127.0.0.1:9000"

// Client has the methods of [Store] and of [files.Client]. It is safe for concurrent use by multiple goroutines.
type Client struct {
	*Store
	*files.Client
}

// The types of the methods for files.
type (
	BatchDownloaded      = files.BatchDownloaded
	BatchUploaded        = files.BatchUploaded
	Config               = files.Config
	CopyOptions          = files.CopyOptions
	DownloadOptions      = files.DownloadOptions
	Error                = files.Error
	FileEntry            = files.FileEntry
	FileInfo             = files.FileInfo
	ListOptions          = files.ListOptions
	NamedContent         = files.NamedContent
	UploadOptions        = files.UploadOptions
	UploadSession        = files.UploadSession
	UploadSessionOptions = files.UploadSessionOptions
)

// Values of UploadOptions.IfExists and Error.Reason.
const (
	IfExistsFail      = files.IfExistsFail
	IfExistsVersion   = files.IfExistsVersion
	ReasonContentLost = files.ReasonContentLost
)

// Connect returns a client, which opens connections as its calls need them. The url may name several servers of one
// cluster, with commas. An empty one means $CAIRN_SERVER, or else port 9000 of this machine. The client authenticates
// with $CAIRN_TOKEN, and trusts the CA bundle in the file $CAIRN_CA, if they are set.
func Connect(url string) (*Client, error) { return ConnectWith(url, Config{}) }

// ConnectWith is Connect with options, which take precedence over the environment.
func ConnectWith(url string, config Config) (*Client, error) {
	url = cmp.Or(url, strings.Join(config.MasterAddr, ","), os.Getenv("CAIRN_SERVER"), defaultServer)
	config.MasterAddr = strings.Split(url, ",")
	for i, address := range config.MasterAddr {
		config.MasterAddr[i] = strings.TrimSpace(address)
	}
	if config.Token == "" && config.Username == "" {
		config.Token = os.Getenv("CAIRN_TOKEN")
	}
	if path := os.Getenv("CAIRN_CA"); path != "" && config.TLS == nil {
		bundle, err := os.ReadFile(path)
		if err != nil {
			return nil, invalid("CAIRN_CA: %v", err)
		}
		config.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
		if !config.TLS.RootCAs.AppendCertsFromPEM(bundle) {
			return nil, invalid("CAIRN_CA: %s has no PEM certificate", path)
		}
	}
	config.AcceptNames = true
	client, err := files.NewClient(config)
	if err != nil {
		return nil, err
	}
	return &Client{NewStore(client), client}, nil
}
