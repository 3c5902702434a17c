package broker

import (
	"errors"
	"slices"
	"strconv"

	"ottla/internal/base/phrase"
	"ottla/internal/protocol/wire"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/layout"
)

// listServed is like listCoordinators, but lists this broker's homes also while another volume is not served. The
// response must then carry COORDINATOR_LOAD_IN_PROGRESS along with the entries, as that of a loading Kafka broker does.
func (b *Broker) listServed(r *wire.Request, list func(*openHome) error) (code int16, err error) {
	if _, complete := b.listedHomes(r); complete {
		return codeNone, b.listCoordinators(r, list)
	}
	w := b.view(r.Session)
	for _, h := range w.homes {
		if err == nil && w.home(uint64(h.Share.Number)) == h && visitOf(r).hold(h) {
			err = list(h)
		}
	}
	return codeCoordinatorLoadInProgress, err
}

// withUnserved adds the volumes that no broker serves to an error about deletions, which wait for all volumes.
func (b *Broker) withUnserved(r *wire.Request, err error) error {
	if !errors.Is(err, catalog.ErrDeletionsPending) {
		return err
	}
	var numbers []string
	w := b.view(r.Session)
	for slot := range uint64(len(w.layout.Slots)) {
		v := w.layout.VolumeOf(slot)
		name := strconv.Itoa(int(v.Number))
		if v.Owner == layout.None && !slices.Contains(numbers, name) {
			numbers = append(numbers, name)
		}
	}
	if len(numbers) == 0 {
		return err
	}
	return catalog.Refuse(catalog.ErrDeletionsPending, "%v No broker serves volume %s; see `ottla cluster status`.",
		err, phrase.List(numbers))
}
