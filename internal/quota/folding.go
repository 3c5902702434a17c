package quota

import (
	"maps"
	"slices"
	"strings"
)

// Folding replaces the generated parts of a client id with "*". Older versions folded only numbers, and a Births limit
// that they stored must keep matching the same clients: "mailer-*" must not start to delay the pod "mailer-x2k4q". So a
// newly set limit is stored with a second key that ends in wideSuffix. Without that key, a limit is matched and
// metered by Client.NarrowID.
const wideSuffix = ".wide"

// Set sets a limit of the entity e.
func (l Limits) Set(e Entity, key string, value float64) {
	l[key] = value
	if (key == Births || key == BirthsTrial) && (e.ClientID.Default || strings.Contains(e.ClientID.Text, "*")) {
		l[key+wideSuffix] = 1
	}
}

// Remove removes a limit.
func (l Limits) Remove(key string) {
	delete(l, key)
	delete(l, key+wideSuffix)
}

// Keys returns the keys of the limits, sorted.
func (l Limits) Keys() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(l)), func(key string) bool { return strings.HasSuffix(key, wideSuffix) })
}

// findFolded looks up the limit for an entity whose client id is a pattern such as "app-*". It tries c.NarrowID first,
// and then c.ClientID. The caller sets the User of the result.
func findFolded(all map[Entity]Limits, e Entity, c Client, key string) (limit float64, who Client, found bool) {
	wide := all[e]
	e.ClientID.Text = c.NarrowID
	if limit, found = all[e][key]; found {
		// A limit stored by an older version needs a separate meter, which clients that it does not match cannot share.
		if all[e][key+wideSuffix] == 0 {
			return limit, Client{NarrowID: c.NarrowID}, true
		}
		return limit, Client{ClientID: c.NarrowID}, true
	}
	limit, found = wide[key]
	return limit, Client{ClientID: c.ClientID}, found && wide[key+wideSuffix] != 0
}
