package membership

import (
	"fmt"
	"strings"
	"testing"

	"ottla/internal/cluster/member"
)

func TestCatalogFormatNeedsAllBrokers(t *testing.T) {
	for name, c := range map[string]struct {
		other member.Other
		want  string
	}{
		"a current broker":    {member.Other{Entry: member.Entry{Format: 1, CatalogFormat: 4}}, "<nil>"},
		"a newer broker":      {member.Other{Entry: member.Entry{Format: 1, CatalogFormat: 5}}, "<nil>"},
		"an older broker":     {member.Other{Entry: member.Entry{Format: 1}}, "older version"},
		"an invalid entry":    {member.Other{}, "unknown"},
		"one that has left":   {member.Other{Entry: member.Entry{Format: 1, State: member.Left}}, "<nil>"},
		"one that is offline": {member.Other{Offline: true}, "<nil>"},
	} {
		if err := checkAllRead([]member.Other{c.other}, 4, "would stop"); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %s", name, err, c.want)
		}
	}
}
