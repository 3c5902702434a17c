package layout

import "testing"

func TestVolumeOf(t *testing.T) {
	if v := new(Layout).VolumeOf(7); v.Owner != None || v.Run != None {
		t.Errorf("an empty layout returned %+v", v)
	}
	unsplit := Volume{Share{1, 2}, 11, 0}
	l := Layout{Slots: []Volume{{Share{0, 4}, 10, 0}, unsplit, {Share{2, 4}, 12, 0}, unsplit}}
	for partition, owner := range map[uint64]int32{4: 10, 5: 11, 6: 12, 7: 11, 1<<40 + 2: 12} {
		if v := l.VolumeOf(partition); v.Owner != owner || !v.Has(partition) || v.Has(partition+1) {
			t.Errorf("partition %d is in %+v, want owner %d", partition, v, owner)
		}
	}
}

func TestCompanionsShareAVolume(t *testing.T) {
	for modulus := uint32(1); modulus <= 256; modulus++ {
		var l Layout
		for number := range modulus {
			l.Slots = append(l.Slots, Volume{Share: Share{number, modulus}})
		}
		for _, n := range []uint64{1, 1 << 40, Companion - 1} {
			if v := l.VolumeOf(n | Companion); uint64(v.Number) != n%uint64(modulus) || !v.Has(n|Companion) {
				t.Fatalf("the companion of partition %d is in %+v", n, v)
			}
		}
	}
}

func TestBroker(t *testing.T) {
	l := Layout{Brokers: []Broker{{ID: 1}, {ID: 5, Rack: "b"}}}
	if b, found := l.Broker(5); !found || b.Rack != "b" {
		t.Errorf("broker 5 is %+v, %v", b, found)
	}
	if _, found := l.Broker(3); found {
		t.Error("found broker 3")
	}
}
