package history

import "testing"

func TestLetters(t *testing.T) {
	rejected := Letter{Group: "g", Value: "v0", Deliveries: 1, Rejected: true}
	exhausted := Letter{Group: "g", Value: "v0", Deliveries: 3}
	changed := func(change func(*Letter)) []Letter {
		l := rejected
		change(&l)
		return []Letter{l}
	}
	const reject, exhaust = "1 a #1, 3 a reject", "1 a #1, 3 b #2, 5 c #3"
	for _, c := range []struct {
		name, script string
		letters      []Letter
		want         Kind
	}{
		{"accepted", "1 a #1, 3 a accept", nil, ""},
		{"rejected", reject, []Letter{rejected}, ""},
		{"repeated", reject, []Letter{rejected, rejected}, ""},
		{"exhausted", exhaust, []Letter{exhausted}, ""},
		{"rejected without a letter", reject, nil, LostLetter},
		{"maybe rejected without a letter", "1 a #1, 3 a reject lost", nil, LostLetter},
		{"exhausted without a letter", exhaust, nil, LostLetter},
		{"accepted with a letter", "1 a #1, 3 a accept", []Letter{rejected}, WrongLetter},
		{"delivered after its letter", "101 a #1, 103 a reject killed, 120 b #1, 122 b accept", []Letter{rejected}, WrongLetter},
		{"the wrong cause", reject, []Letter{exhausted}, WrongLetter},
		{"two causes", exhaust, []Letter{exhausted, rejected}, WrongLetter},
		{"the wrong count", reject, changed(func(l *Letter) { l.Deliveries = 2 }), WrongLetter},
		{"the wrong value", reject, changed(func(l *Letter) { l.Value = "" }), WrongLetter},
		{"the wrong partition", reject, changed(func(l *Letter) { l.In = 1 }), WrongLetter},
	} {
		h := parse(t, c.script)
		h.Groups[0].LetterPartitions, h.Letters = 2, c.letters
		expect(t, c.name, h, c.want)
	}
}
