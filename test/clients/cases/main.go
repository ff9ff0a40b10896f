// Reads the shared cases from standard input, runs their steps, and prints the results of the Go client.
package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/lumeofs/lumeofs-go-sdk/cairn"
	"github.com/lumeofs/lumeofs-go-sdk/client"
)

// content is a text, or a text that is repeated.
type content []byte

func (c *content) UnmarshalJSON(text []byte) error {
	var repeated struct {
		Repeat string
		Times  int
	}
	if text[0] == '"' {
		repeated.Times = 1
		if err := json.Unmarshal(text, &repeated.Repeat); err != nil {
			return err
		}
	} else if err := json.Unmarshal(text, &repeated); err != nil {
		return err
	}
	*c = []byte(strings.Repeat(repeated.Repeat, repeated.Times))
	return nil
}

type step struct {
	Do              string
	As              json.RawMessage
	Path            string
	Name, Prefix    string
	File, Session   string
	IfExists        string
	IfMatch         string
	Content         content
	Files           json.RawMessage
	Version         int
	Page, PageSize  int
	Start, Length   int64
	Size, ChunkSize int64
}

type testCase struct {
	Addresses []string
	Options   struct {
		Compression, Cache     bool
		Username, Password, CA string
		Token                  string
		MaxConnections         int
	}
	Steps []step
}

// run holds the names that the steps of one case have defined.
type run struct {
	client   *client.Client
	files    map[string]string
	sessions map[string]*client.UploadSession
	// uploadFrom also tries a delta if the case has a token, because that needs further rights.
	uploadFrom func(context.Context, string, io.Reader, client.UploadOptions) (string, error)
}

// idOf resolves a name that a step has defined, and returns any other string unchanged.
func (r *run) idOf(name string) string {
	if id, isNamed := r.files[name]; isNamed {
		return id
	}
	return name
}

func (r *run) do(ctx context.Context, s step) (any, error) {
	var as string
	_ = json.Unmarshal(s.As, &as)
	file := r.idOf(s.File)
	switch s.Do {
	case "upload", "resume":
		options := client.UploadOptions{IfExists: s.IfExists, Resume: s.Do == "resume"}
		if s.IfMatch != "" {
			info, err := r.client.GetFileInfo(ctx, r.idOf(s.IfMatch))
			must(err)
			options.IfMatch = info.ETag()
		}
		id, err := r.uploadFrom(ctx, s.Name, bytes.NewReader(s.Content), options)
		r.files[as] = id
		return nil, err
	case "uploadFile":
		file, err := os.Open(s.Path)
		must(err)
		defer file.Close()
		r.files[as], err = r.client.UploadFrom(ctx, s.Name, file, client.UploadOptions{})
		return nil, err
	case "sync":
		directory, err := os.MkdirTemp("", "cairn-cases-")
		must(err)
		defer os.RemoveAll(directory)
		must(os.WriteFile(filepath.Join(directory, "a.txt"), s.Content, 0o600))
		_, err = cairn.NewStore(r.client).Sync(ctx, directory, cairn.SyncOptions{Name: s.Name})
		return nil, err
	case "downloadFile":
		target, err := os.Create(s.Path)
		must(err)
		defer target.Close()
		_, err = r.client.DownloadTo(ctx, file, target, client.DownloadOptions{})
		return nil, err
	case "download":
		var target bytes.Buffer
		options := client.DownloadOptions{Version: s.Version, Start: s.Start, Length: s.Length}
		_, err := r.client.DownloadTo(ctx, file, &target, options)
		return shown(target.Bytes()), err
	case "info":
		info, err := r.client.GetFileInfo(ctx, file)
		if err != nil {
			return nil, err
		}
		return []any{info.FileName, info.FileSize, info.Version, info.ChunkCount}, nil
	case "list":
		files, err := r.client.ListFiles(ctx, client.ListOptions{Prefix: s.Prefix, Page: s.Page, PageSize: s.PageSize})
		names := []string{}
		for _, each := range files {
			names = append(names, each.FileName)
		}
		return names, err
	case "versions":
		versions, err := r.client.ListVersions(ctx, file, client.ListOptions{})
		numbers := []int{}
		for _, each := range versions {
			numbers = append(numbers, each.Version)
		}
		return numbers, err
	case "restore":
		info, err := r.client.RestoreVersion(ctx, file, s.Version)
		if err != nil {
			return nil, err
		}
		return info.Version, nil
	case "delete":
		return nil, r.client.Delete(ctx, file)
	case "uploadBatch":
		return r.uploadBatch(ctx, s)
	case "downloadBatch":
		return r.downloadBatch(ctx, s)
	default:
		return r.doSession(ctx, s, as)
	}
}

func (r *run) doSession(ctx context.Context, s step, as string) (any, error) {
	session := r.sessions[s.Session]
	switch s.Do {
	case "begin":
		options := client.UploadSessionOptions{FileName: s.Name, FileSize: s.Size, ChunkSize: s.ChunkSize}
		begun, err := r.client.CreateUploadSession(ctx, options)
		r.sessions[as] = begun
		return nil, err
	case "chunk":
		err := session.UploadChunk(s.Content)
		return session.UploadedSize, err
	case "complete":
		id, err := session.Complete()
		r.files[as] = id
		return nil, err
	case "abort":
		return nil, session.Abort()
	case "find", "sessions":
		sessions, err := r.client.ListUploadSessions(ctx)
		found := [][]any{}
		for _, each := range sessions {
			found = append(found, []any{each.FileName, each.FileSize, each.UploadedSize})
			if each.FileName == s.Name {
				r.sessions[as] = each
			}
		}
		if s.Do == "find" {
			return nil, err
		}
		return found, err
	}
	panic("there is no step " + s.Do)
}

func (r *run) uploadBatch(ctx context.Context, s step) (any, error) {
	var given []struct {
		Name    string
		Content content
	}
	must(json.Unmarshal(s.Files, &given))
	var files []client.NamedContent
	for _, each := range given {
		files = append(files, client.NamedContent{FileName: each.Name, Content: bytes.NewReader(each.Content)})
	}
	uploaded, err := r.client.UploadBatch(ctx, files, "")
	var as []string
	_ = json.Unmarshal(s.As, &as)
	seen := []any{}
	for i, each := range uploaded {
		if len(as) > 0 {
			r.files[as[i]] = each.FileID
		}
		if each.Err != nil {
			seen = append(seen, codeOf(each.Err))
		} else {
			seen = append(seen, "stored")
		}
	}
	return seen, err
}

func (r *run) downloadBatch(ctx context.Context, s step) (any, error) {
	var names, ids []string
	must(json.Unmarshal(s.Files, &names))
	for _, name := range names {
		ids = append(ids, r.idOf(name))
	}
	seen := []any{}
	for file, err := range r.client.DownloadBatch(ctx, ids) {
		// An error that names no file applies to the whole batch.
		if file.FileID == "" {
			return nil, err
		}
		var bytes []byte
		if err == nil {
			bytes, err = io.ReadAll(file.Content)
		}
		if err != nil {
			seen = append(seen, codeOf(err))
		} else {
			seen = append(seen, shown(bytes))
		}
	}
	return seen, nil
}

func shown(bytes []byte) string {
	if len(bytes) <= 100 {
		return string(bytes)
	}
	return fmt.Sprintf("%d %x", len(bytes), sha256.Sum256(bytes))
}

func codeOf(err error) int {
	var ours *client.Error
	if !errors.As(err, &ours) {
		panic(err)
	}
	return ours.Code
}

func trusting(path string) *tls.Config {
	authorities := x509.NewCertPool()
	if pem, err := os.ReadFile(path); err == nil {
		authorities.AppendCertsFromPEM(pem)
	}
	return &tls.Config{RootCAs: authorities}
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func main() {
	var cases []testCase
	must(json.NewDecoder(os.Stdin).Decode(&cases))
	all := [][]any{}
	for _, each := range cases {
		made, err := client.NewClient(client.Config{
			MasterAddr:     each.Addresses,
			RetryInterval:  200 * time.Millisecond,
			Compression:    each.Options.Compression,
			EnableCache:    each.Options.Cache,
			MaxConnections: each.Options.MaxConnections,
			Username:       each.Options.Username,
			Password:       each.Options.Password,
			Token:          each.Options.Token,
			TLS:            trusting(each.Options.CA),
		})
		must(err)
		r := run{made, map[string]string{}, map[string]*client.UploadSession{}, made.UploadFrom}
		if each.Options.Token != "" {
			r.uploadFrom = cairn.Client{Store: cairn.NewStore(made), Client: made}.UploadFrom
		}
		saw := []any{}
		for _, step := range each.Steps {
			seen, err := r.do(context.Background(), step)
			if err != nil {
				seen = map[string]int{"error": codeOf(err)}
			}
			saw = append(saw, seen)
		}
		must(made.Close())
		all = append(all, saw)
	}
	must(json.NewEncoder(os.Stdout).Encode(all))
}
