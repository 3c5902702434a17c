package broker

import "ottla/internal/protocol/wire"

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
