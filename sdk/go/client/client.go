// Package client is package files under the import path of the LumeoFS API. New programs use package cairn.
package client

import "github.com/lumeofs/lumeofs-go-sdk/cairn/files"

type (
	BatchDownloaded      = files.BatchDownloaded
	BatchUploaded        = files.BatchUploaded
	Client               = files.Client
	Config               = files.Config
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

const (
	IfExistsFail      = files.IfExistsFail
	IfExistsVersion   = files.IfExistsVersion
	ReasonContentLost = files.ReasonContentLost
)

var (
	ErrInvalidParameter     = files.ErrInvalidParameter
	ErrFileNotFound         = files.ErrFileNotFound
	ErrFileAlreadyExists    = files.ErrFileAlreadyExists
	ErrChunkNotFound        = files.ErrChunkNotFound
	ErrNodeNotFound         = files.ErrNodeNotFound
	ErrNoAvailableNode      = files.ErrNoAvailableNode
	ErrInsufficientReplicas = files.ErrInsufficientReplicas
	ErrReplicationFailed    = files.ErrReplicationFailed
	ErrNetwork              = files.ErrNetwork
	ErrTimeout              = files.ErrTimeout
	ErrConnectionRefused    = files.ErrConnectionRefused
	ErrInternal             = files.ErrInternal
	ErrRaft                 = files.ErrRaft
	ErrStorage              = files.ErrStorage
	ErrAuthenticationFailed = files.ErrAuthenticationFailed
	ErrPermissionDenied     = files.ErrPermissionDenied
)

// NewClient calls [files.NewClient].
func NewClient(config Config) (*Client, error) { return files.NewClient(config) }
