package files

import (
	"context"
	"errors"
	"strings"
	"testing"
)

// The client rejects these before it connects, so no server is needed.
func TestWrongInputIsRefusedByName(t *testing.T) {
	c, err := NewClient(Config{MasterAddr: []string{"127.0.0.1:1"}})
	if err != nil {
		t.Fatal(err)
	}
	for argument, file := range map[string]NamedContent{
		"fileName": {FileName: "donn\xe9es", Content: strings.NewReader("a")},
		"content":  {FileName: "a"},
	} {
		_, alone := c.UploadFrom(context.Background(), file.FileName, file.Content, UploadOptions{})
		_, inBatch := c.UploadBatch(context.Background(), []NamedContent{file}, "")
		for _, err := range []error{alone, inBatch} {
			if !errors.Is(err, ErrInvalidParameter) || !strings.Contains(err.Error(), argument) {
				t.Errorf("wrong %s: got %v", argument, err)
			}
		}
	}
}
