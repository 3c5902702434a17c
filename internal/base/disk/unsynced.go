package disk

// NewUnsynced returns a view of fs in which syncs do nothing. Written data survives the exit of the process, but not
// necessarily a power loss.
func NewUnsynced(fs FS) FS { return unsyncedFS{fs} }

type unsyncedFS struct{ FS }

type unsyncedFile struct{ File }

func unsynced(f File, err error) (File, error) {
	if err != nil {
		return nil, err
	}
	return unsyncedFile{f}, nil
}

func (y unsyncedFS) Open(name string) (File, error) { return unsynced(y.FS.Open(name)) }

func (y unsyncedFS) OpenReadWrite(name string, create bool) (File, error) {
	return unsynced(y.FS.OpenReadWrite(name, create))
}

func (y unsyncedFS) Create(name string) (File, error) { return unsynced(y.FS.Create(name)) }

func (unsyncedFS) SyncDir(string) error       { return nil }
func (unsyncedFS) KeepForSyncFS(string) error { return nil }
func (unsyncedFS) SyncFS(string) error        { return nil }

func (unsyncedFile) Sync() error { return nil }
