package cairn

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"

	"github.com/lumeofs/lumeofs-go-sdk/cairn/files"
	"github.com/lumeofs/lumeofs-go-sdk/internal/bridge"
	"github.com/lumeofs/lumeofs-go-sdk/internal/wire"
)

// UploadFile is like files.Client.UploadFrom, but sends only the chunks that the file's latest version lacks. It
// stores all of the content, and returns the file's id.
func (s *Store) UploadFile(
	ctx context.Context, fileName string, content io.ReaderAt, options files.UploadOptions,
) (string, error) {
	digest, err := sumAll(ctx, content)
	if err != nil {
		return "", err
	}
	if options.Size != 0 && options.Size != digest.Size {
		return "", invalid("Size is %d, but the content has %d bytes", options.Size, digest.Size)
	}
	// A delta carries no condition.
	if digest.isLarge() && options.IfMatch == "" && cmp.Or(options.IfExists, files.IfExistsVersion) == files.IfExistsVersion {
		if latest, err := s.latestVersion(ctx, fileName); err == nil {
			file := wire.Message{}.Text(1, fileName).Text(2, options.ContentType).Int(4, latest.Version)
			base, target := wire.Message{}.Bytes(2, latest.Manifest[:]), wire.Message{}.Bytes(5, file)
			if result, isStored := s.tryDelta(ctx, content, digest, base, target); isStored {
				return result.Text(3), nil
			}
		}
	}
	return s.files.UploadFrom(ctx, fileName, io.NewSectionReader(content, 0, digest.Size), options)
}

type fileVersion struct {
	Version  int64
	Manifest Hash
}

func (s *Store) latestVersion(ctx context.Context, fileName string) (fileVersion, error) {
	file, err := s.files.FindFile(ctx, fileName)
	if err != nil {
		return fileVersion{}, err
	}
	var info struct{ Data fileVersion }
	err = s.caller.Do(ctx, bridge.Call{
		Method: http.MethodGet,
		Path:   "/api/v1/files/" + url.PathEscape(file.FileID) + "/info",
		Read: func(response *http.Response) error {
			return json.NewDecoder(io.LimitReader(response.Body, messageBytesMax)).Decode(&info)
		},
	})
	return info.Data, err
}
