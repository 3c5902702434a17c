package bed

import (
	"errors"
	"os"
	"time"
)

// TimeSync returns the mean time to overwrite a block on the brokers' disk, and to sync it.
func (b *Bed) TimeSync() (mean time.Duration, err error) {
	const syncs = 200
	f, err := os.Create(b.File("sync"))
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	block := make([]byte, 4<<10)
	started := time.Now()
	for range syncs {
		if _, err := f.WriteAt(block, 0); err != nil {
			return 0, err
		}
		if err := f.Sync(); err != nil {
			return 0, err
		}
	}
	return time.Since(started) / syncs, nil
}
