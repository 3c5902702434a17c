package volume

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"ottla/internal/cluster/objects"
)

// This file records how the number of volumes grows. That number is also called the modulus, because volume n has the
// partitions whose internal number is n modulo it. The object grow/m holds the modulus that follows m.

const (
	// growBytesMax is the maximum number of bytes read from an object in grow/.
	growBytesMax = 4 << 10
	// growFormat is the stored format of an object in grow/. It is the first format that supports several volumes.
	growFormat = 2
)

// growStep is the content of an object in grow/.
type growStep struct {
	Format  int    `json:"format"`
	Volumes uint32 `json:"volumes"`
}

func growName(from uint32) string { return fmt.Sprint("grow/", from) }

// checkStep returns an error unless a store can grow from the first number of volumes to the second.
func checkStep(from, to uint32) error {
	if from == 0 || to <= from || to%from != 0 || to > CountMax {
		return fmt.Errorf("volume: cannot grow from %d to %d volumes: the count must be a larger multiple, and at most %d", from, to, CountMax)
	}
	return nil
}

// readStep returns the modulus that follows the given one, or fs.ErrNotExist.
func readStep(ctx context.Context, store objects.Store, from uint32) (uint32, error) {
	data, err := get(ctx, store, growName(from), 0, growBytesMax)
	if err != nil {
		return 0, err
	}
	step, ok := decodeStep(data)
	if !ok || checkStep(from, step.Volumes) != nil {
		return 0, &objectError{growName(from), "is corrupt"}
	}
	return step.Volumes, checkSupported(step.Format, step.Volumes)
}

// decodeStep decodes an object in grow/, and reports whether its checksum and its JSON are valid.
func decodeStep(sealed []byte) (step growStep, ok bool) {
	text, err := unseal(sealed)
	if err != nil {
		return growStep{}, false
	}
	err = json.Unmarshal(text, &step)
	return step, err == nil
}

// Growth returns the moduli through which the volumes pass, such as [1 3 6]. The last is the number of volumes that is
// wanted. known is nil or an earlier result; if nothing was added since, Growth sends one request.
//
// Each step is an object in grow/, so create-if-absent decides between concurrent requests without a running broker.
// The chain is the whole history, and so determines the parent of every volume. If it were in the catalog, only the
// controller could extend it, and tools would have to open volume 0 to find the others.
func Growth(ctx context.Context, store objects.Store, known []uint32) ([]uint32, error) {
	chain := slices.Clone(known)
	if len(chain) == 0 {
		chain = []uint32{1}
	}
	for {
		next, err := readStep(ctx, store, chain[len(chain)-1])
		if errors.Is(err, fs.ErrNotExist) {
			return chain, nil
		}
		if err != nil {
			return nil, err
		}
		chain = append(chain, next)
	}
}

// Grow records that the volumes are to be split from one modulus to a larger one. from must be in the result of Growth.
// Repeating a call is harmless. The error wraps fs.ErrExist if a different step from that modulus was recorded first.
func Grow(ctx context.Context, store objects.Store, from, to uint32) error {
	if err := checkStep(from, to); err != nil {
		return err
	}
	text, err := json.Marshal(growStep{Format: growFormat, Volumes: to})
	if err != nil {
		return err
	}
	claimed, err := objects.Claim(ctx, store, growName(from), seal(text))
	if err != nil {
		return err
	}
	if claimed {
		return nil
	}
	// The object exists with other bytes. That is a conflict only if it specifies another modulus.
	recorded, err := readStep(ctx, store, from)
	if err != nil {
		return err
	}
	if recorded != to {
		return fmt.Errorf("volume: the store already grows from %d to %d volumes: %w", from, recorded, fs.ErrExist)
	}
	return nil
}
