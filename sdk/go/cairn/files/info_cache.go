package files

import (
	"container/list"
	"sync"
)

// infoCache is an LRU cache of file details. Callers must revalidate an entry with the server by its ETag. A nil cache
// stores nothing.
type infoCache struct {
	size    int
	mutex   sync.Mutex
	entries map[string]*list.Element
	// latest orders the entries, most recently used first.
	latest *list.List
}

type knownInfo struct {
	fileID string
	tag    string
	info   FileInfo
}

func newInfoCache(size int) *infoCache {
	return &infoCache{size: size, entries: map[string]*list.Element{}, latest: list.New()}
}

func (c *infoCache) get(fileID string) (knownInfo, bool) {
	if c == nil {
		return knownInfo{}, false
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	entry, isKnown := c.entries[fileID]
	if !isKnown {
		return knownInfo{}, false
	}
	c.latest.MoveToFront(entry)
	return entry.Value.(knownInfo), true
}

func (c *infoCache) put(fileID, tag string, info FileInfo) {
	if c == nil || tag == "" {
		return
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if entry, isKnown := c.entries[fileID]; isKnown {
		c.latest.Remove(entry)
	}
	c.entries[fileID] = c.latest.PushFront(knownInfo{fileID, tag, info})
	if c.latest.Len() > c.size {
		oldest := c.latest.Remove(c.latest.Back()).(knownInfo)
		delete(c.entries, oldest.fileID)
	}
}
