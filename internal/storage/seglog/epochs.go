package seglog

import (
	"cmp"
	"slices"

	"ottla/internal/storage/logfile"
)

// assignEpochLocked notes the epoch of a batch if it is new. Lower epochs than the last are ignored, as in Kafka.
func (l *Log) assignEpochLocked(epoch int32, offset int64) {
	if n := len(l.mu.epochs); epoch >= 0 && (n == 0 || epoch > l.mu.epochs[n-1].Epoch) {
		l.mu.epochs = append(l.mu.epochs, logfile.EpochStart{Epoch: epoch, Offset: offset})
		l.mu.epochDirty = true
		l.mu.textVersion++
	}
}

// trimEpochsLocked drops what lies below the log start, but keeps the epoch that the log now begins with. The file may
// keep the lines: the next open trims them again.
func (l *Log) trimEpochsLocked(start int64) {
	i := 0
	for i+1 < len(l.mu.epochs) && l.mu.epochs[i+1].Offset <= start {
		i++
	}
	if i == 0 && (len(l.mu.epochs) == 0 || l.mu.epochs[0].Offset >= start) {
		return
	}
	l.mu.epochs = append([]logfile.EpochStart(nil), l.mu.epochs[i:]...)
	l.mu.epochs[0].Offset = max(l.mu.epochs[0].Offset, start)
}

// LatestEpoch is the leader epoch of the last batch, -1 if there never was one.
func (l *Log) LatestEpoch() int32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.mu.epochs); n > 0 {
		return l.mu.epochs[n-1].Epoch
	}
	return -1
}

// EpochAt is the leader epoch of the batch that holds offset, -1 if unknown.
func (l *Log) EpochAt(offset int64) int32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	epoch := int32(-1)
	for _, e := range l.mu.epochs {
		if e.Offset > offset {
			break
		}
		epoch = e.Epoch
	}
	return epoch
}

// EpochEnd answers OffsetForLeaderEpoch: where the asked epoch ended, which is the end of the log if nothing was written
// under a later one. Only epochs with batches are noted. Every run of the broker has an epoch and leads all partitions, so
// one without batches ended where the next one with batches begins, and clients may ask for it: they are told of the epoch
// in force whether anything is written under it or not. The answer is (-1, -1) for what never was in force.
func (l *Log) EpochEnd(asked int32) (epoch int32, endOffset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	epochs, latest := l.mu.epochs, l.epoch.Load()
	if n := len(epochs); n > 0 {
		latest = max(latest, epochs[n-1].Epoch)
	}
	if asked < 0 || asked > latest {
		return -1, -1
	}
	later, _ := slices.BinarySearchFunc(epochs, asked, func(e logfile.EpochStart, asked int32) int { return cmp.Compare(e.Epoch, asked+1) })
	if later < len(epochs) {
		return asked, epochs[later].Offset
	}
	return asked, l.end.Load()
}
