package broker

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/configkey"
	"ottla/internal/protocol/wire"
	"ottla/internal/storage/catalog"
)

// Kafka reloads the key store or trust store of a listener when a request sets its location to the current value
// (KIP-226). Both AlterConfigs APIs accept that here too, but store nothing.
//
// Renewal scripts also send the store's type and passwords. The passwords are dropped unread, because a comparison
// would let a client test guesses. The broker opens the files with the passwords of its own configuration.

// CertificateReload tells a broker to read the certificate files of some listeners again. Brokers exchange its JSON.
type CertificateReload struct {
	Stores       []CertificateStore `json:"stores"`
	ValidateOnly bool               `json:"validate_only,omitempty"` // only check the files
}

// CertificateStore is the location that a client has given for a key store or a trust store.
type CertificateStore struct {
	Listener string `json:"listener"` // in upper case
	Key      string `json:"key"`      // one of configkey.StoreLocations
	Location string `json:"location"`
}

// splitReload separates the keys that request a reload from those that the catalog handles.
func splitReload(c *catalog.ResourceChange) (reload, others []catalog.ConfigChange) {
	if c.Type != catalog.ResourceBroker {
		return nil, c.Changes
	}
	for _, x := range c.Changes {
		if x.Op == catalog.OpSet && x.Value != nil && configkey.RequestsReload(x.Name) {
			reload = append(reload, x)
		} else {
			others = append(others, x)
		}
	}
	return reload, others
}

// onlyReloads reports whether a request does nothing but reload certificates. A front serves such a request itself, so
// that it also works if the controller runs an earlier version.
func onlyReloads(request kmsg.Request) bool {
	var changes []catalog.ResourceChange
	switch req := request.(type) {
	case *kmsg.AlterConfigsRequest:
		changes = replacedConfigs(req)
	case *kmsg.IncrementalAlterConfigsRequest:
		changes = alteredConfigs(req)
	}
	for i := range changes {
		reload, others := splitReload(&changes[i])
		if len(reload) == 0 || len(others) > 0 {
			return false
		}
	}
	return len(changes) > 0
}

// reloadAndAlter performs the reloads among changes, and passes the other keys to alter. It returns an error or nil for
// each change, and sets their results.
//
// A resource that only reloads does not reach alter. AlterConfigs would reset all dynamic settings of the broker, and a
// shorter retention must not be the side effect of a renewal.
func (b *Broker) reloadAndAlter(
	ctx context.Context, r *wire.Request, changes []catalog.ResourceChange, validateOnly bool,
	alter func(changes []catalog.ResourceChange, validateOnly bool) []error,
) []error {
	mentions := countBrokers(changes)
	out := make([]error, len(changes))
	var stored []catalog.ResourceChange
	var origins []int // the index in changes of each element of stored
	for i, c := range changes {
		reload, others := splitReload(&c)
		c.Changes = others
		if len(reload) > 0 {
			id, valid := brokerID(c.Name)
			switch {
			case !valid:
				out[i] = invalidReload("Certificates are reloaded for one broker at a time. Specify the broker's id.")
			case mentions[id] > 1:
				out[i] = invalidReload("Each resource must appear at most once.")
			case len(others) > 0: // Validate the other keys first, so that a rejected request reloads nothing.
				out[i] = alter([]catalog.ResourceChange{c}, true)[0]
			}
			if out[i] == nil {
				out[i] = b.reloadCertificates(ctx, r, id, reload, validateOnly)
			}
			if out[i] != nil || len(others) == 0 {
				continue
			}
		}
		stored = append(stored, c)
		origins = append(origins, i)
	}
	if len(stored) == 0 {
		return out
	}
	for j, err := range alter(stored, validateOnly) {
		i := origins[j]
		stored[j].Changes = changes[i].Changes
		out[i] = err
		changes[i] = stored[j]
	}
	return out
}

// countBrokers returns how often each broker appears among the resources of changes.
func countBrokers(changes []catalog.ResourceChange) map[int32]int {
	mentions := map[int32]int{}
	for _, c := range changes {
		id, valid := brokerID(c.Name)
		if valid && c.Type == catalog.ResourceBroker {
			mentions[id]++
		}
	}
	return mentions
}

func brokerID(name string) (id int32, valid bool) {
	n, err := strconv.ParseInt(name, 10, 32)
	return int32(n), err == nil
}

func invalidReload(format string, args ...any) error {
	return catalog.Refuse(catalog.ErrInvalidRequest, format, args...)
}

// reloadCertificates has the broker with the given id reload the stores in keys, and records a success.
func (b *Broker) reloadCertificates(
	ctx context.Context, r *wire.Request, id int32, keys []catalog.ConfigChange, validateOnly bool,
) error {
	stores, err := storesOf(keys)
	if err != nil {
		return err
	}
	if b.o.ReloadCertificates == nil {
		return invalidReload("This broker has no certificates.")
	}
	err = b.o.ReloadCertificates(ctx, id, &CertificateReload{Stores: stores, ValidateOnly: validateOnly})
	if err == nil && !validateOnly {
		requestAudit{b, r}.recordReload(strconv.Itoa(int(id)), keys, codeNone, nil)
	}
	return err
}

// storesOf checks the keys of a reload, and returns the locations among them. Its errors quote no value.
func storesOf(keys []catalog.ConfigChange) (stores []CertificateStore, err error) {
	seen := map[string]bool{}
	hasLocation := map[string]bool{} // keyed by listener
	for _, x := range keys {
		listener, key := configkey.CutListener(x.Name)
		if listener == "" {
			return nil, invalidReload("Cannot update %s dynamically. To reload a certificate, set listener.name.LISTENER.ssl.keystore.location to its current value. With kafka-configs.sh, put a value that has commas in brackets: KEY=[A,B].", key)
		}
		if seen[x.Name] {
			return nil, invalidReload("Error due to duplicate config keys")
		}
		seen[x.Name] = true
		if slices.Contains(configkey.StoreTypes, key) {
			types := configkey.Broker.Find(key).Choices
			if !slices.Contains(types, strings.ToUpper(strings.TrimSpace(*x.Value))) {
				return nil, invalidReload("%s must be one of %s.", key, strings.Join(types, ", "))
			}
		}
		isLocation := slices.Contains(configkey.StoreLocations, key)
		hasLocation[listener] = hasLocation[listener] || isLocation
		if isLocation {
			stores = append(stores, CertificateStore{Listener: listener, Key: key, Location: *x.Value})
		}
	}
	for _, listener := range slices.Sorted(maps.Keys(hasLocation)) {
		if !hasLocation[listener] {
			return nil, invalidReload("The types and passwords of listener %s cannot be changed while the broker runs. Change them in its configuration, and restart it. To reload the files, also send their current location.", quoted(clipped(listener)))
		}
	}
	return stores, nil
}
