package quota

import (
	"maps"
	"slices"
	"strings"
)

// Client ids used to be folded less, and a limit on births that was stored then must match the same clients as before:
// "mailer-*" must not start to delay the pod "mailer-x2k4q". So a limit that is set now is stored with a second key, which
// ends in wideSuffix. Without that key, a limit matches only by Client.NarrowID.
const wideSuffix = ".wide"

// Set sets a limit of the entity e.
func (l Limits) Set(e Entity, key string, value float64) {
	l[key] = value
	if (key == Births || key == BirthsTrial) && strings.Contains(e.ClientID.Text, "*") {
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

// findFolded is Book.find for one entity that has the folded id of c. The result's User is left to the caller.
func findFolded(all map[Entity]Limits, e Entity, c Client, key string) (limit float64, who Client, found bool) {
	wide := all[e]
	e.ClientID.Text = c.NarrowID
	if limit, found = all[e][key]; found {
		if all[e][key+wideSuffix] == 0 { // its meter must differ from that of the clients which it does not match
			return limit, Client{NarrowID: c.NarrowID}, true
		}
		return limit, Client{ClientID: c.NarrowID}, true
	}
	limit, found = wide[key]
	return limit, Client{ClientID: c.ClientID}, found && wide[key+wideSuffix] != 0
}
