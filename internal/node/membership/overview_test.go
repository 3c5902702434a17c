package membership

import (
	"slices"
	"testing"

	"ottla/internal/protocol/overview"
	"ottla/internal/storage/layout"
)

func TestOverviewOwners(t *testing.T) {
	of := func(number, modulus uint32, owner int32) layout.Volume {
		return layout.Volume{Share: layout.Share{Number: number, Modulus: modulus}, Owner: owner}
	}
	l := &layout.Layout{
		Controller: 1,
		Brokers:    []layout.Broker{{ID: 1}, {ID: 2, Unfit: "disk"}, {ID: 3, Offline: true}},
		Slots: []layout.Volume{
			of(0, 6, 1), of(1, 3, 2), of(2, 6, 2), of(3, 6, 3), of(1, 3, 2),
			{Share: layout.Whole, Owner: layout.None, Run: layout.None},
		},
	}
	activity := map[int32]*brokerActivity{2: {Volumes: map[uint32]*overview.Use{1: {}}}}
	r := newOverview(2, l, activity)
	var got [][2]int32
	for _, v := range r.Volumes {
		got = append(got, [2]int32{int32(v.Number), v.Owner})
	}
	// Broker 1 is of an earlier version. Volume 1 has yet to be split, and broker 2 has lost volume 2.
	if want := [][2]int32{{0, 1}, {1, 2}, {2, -1}, {3, -1}, {5, -1}}; !slices.Equal(got, want) {
		t.Errorf("volumes and owners: got %v, want %v", got, want)
	}
	if r.Assessed || r.Brokers[1].Unfit != "disk" {
		t.Errorf("without the controller's response: %+v", r)
	}
	if activity[1] = new(brokerActivity); !newOverview(2, l, activity).Assessed || newOverview(1, l, activity).Assessed {
		t.Error("only a controller at level 2 assesses brokers")
	}
}
