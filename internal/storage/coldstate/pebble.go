package coldstate

import (
	"io"

	"github.com/cockroachdb/pebble/v2"
)

// The interfaces in this file keep Pebble's types from the packages that import this one.
//
// The compiler follows all fields and method signatures of an imported type, unexported ones too, and compiles every
// generic type that it finds there again. With Pebble's, that takes seconds for each importer, and again for its tests.
// So no field or method signature that Store or Batch lead to may have a Pebble type, which TestPebbleIsHidden checks.
// Nor may a method that is small enough to be inlined by an importer use one in its body.

// database is a *pebble.DB. It lists the methods that need no Pebble types; pebbleDB gives access to the others.
type database interface {
	Get(key []byte) ([]byte, io.Closer, error)
	AsyncFlush() (<-chan struct{}, error)
	Close() error
}

// changeSet is a *pebble.Batch. It lists the methods that the small methods of Batch need. The others use pebbleBatch,
// because a key or a value that is passed through an interface escapes to the heap.
type changeSet interface {
	Count() uint32
	Reset()
	Close() error
}

// fileSystem is a *guardedFS, whose other methods have Pebble types.
type fileSystem interface {
	firstError() error
	releaseLocks()
}

// compactionSlot is a *scheduler, whose other methods have Pebble types.
type compactionSlot interface {
	busy() bool
	deferWhile(defers func() bool)
}

func pebbleDB(db database) *pebble.DB { return db.(*pebble.DB) }

func pebbleBatch(b changeSet) *pebble.Batch { return b.(*pebble.Batch) }

// newChangeSet returns an empty Pebble batch. It is not inlined, because importers may inline Store.NewBatch.
//
//go:noinline
func newChangeSet(db database) changeSet { return pebbleDB(db).NewBatch() }
