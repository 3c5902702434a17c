package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ottla/internal/client/query"
)

func TestOffsetsOfGroupsThatDifferByAnApostrophe(t *testing.T) {
	for writer, names := range map[string][2]string{"Kafka": {"-a", "'-a"}, "export": {"'-a", "''-a"}} {
		t.Run(writer, func(t *testing.T) {
			at := query.TopicPartition{Topic: "t"}
			lines := []offsetLine{{1, names[0], at, 0}, {2, names[1], at, 1}}
			for want, group := range []string{"-a", "'-a"} {
				selected, _, err := selectOffsets(lines, []string{group}, nil)
				if got := selected[group]; err != nil || len(got) != 1 || got[query.TopicPartition{Topic: "t"}] != int64(want) {
					t.Errorf("group %s has the offsets %v, want %d", group, got, want)
				}
			}
		})
	}
}

func TestOffsetsAsPeopleSaveThem(t *testing.T) {
	const both = "map[{t 0}:5 {t 1}:7], skipped 0"
	for name, c := range map[string]struct{ file, want string }{
		"spaces around a group":   {"g,t,0,5\n g ,t,1,7\n", both},
		"other groups":            {"h,t,0,1\ng,t,0,5\nh,t,0,2\nG,t,1,7\n", "map[{t 0}:5], skipped 3"},
		"perhaps two groups":      {"g,t,0,5\ng ,t,0,7\n", "lines 1 and 2 have different offsets"},
		"header":                  {"Group ID,TOPIC,Partition,NEW-OFFSET\ng,t,0,5\ng,t,1,7\n", both},
		"header in another order": {"topic,offset,partition\nt,5,0\n", `line 1: partition "offset"`},
		"Excel":                   {"\ufeffsep=;\r\ntopic;partition;offset\r\nt;0;5\r\nt;1;7\r\n", both},
		"line numbers":            {"sep=;\nt;0;5\nt;1;x\n", `line 3: offset "x"`},
		"undo":                    {"Reset \"g\", once.\n" + undoHeading + "\nt,0,5\nt,1,7\nottla: failed, twice\n", both},
		"undo of a deletion":      {restoreHeading + "\nt,0,5\nt,1,7\n", both},
		"mistyped undo":           {undoHeading + "\nt,0,5\nt,1,7x\n", `line 3: offset "7x"`},
		"undo of two commands":    {undoHeading + "\nt,0,5\n" + undoHeading + "\nt,0,7\n", "lines 1 and 3 start"},
	} {
		path := filepath.Join(t.TempDir(), "offsets.csv")
		if err := os.WriteFile(path, []byte(c.file), 0o600); err != nil {
			t.Fatal(err)
		}
		var selected offsetsByGroup
		var skipped int
		lines, err := readOffsets(path, []string{"g"})
		if err == nil {
			selected, skipped, err = selectOffsets(lines, []string{"g"}, nil)
		}
		if got := fmt.Sprintf("%v, skipped %d; %v", selected["g"], skipped, err); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestOffsetsOfGroupsThatDifferByASpace(t *testing.T) {
	at := query.TopicPartition{Topic: "t"}
	got, _, err := selectOffsets([]offsetLine{{1, "g", at, 5}, {2, "g ", at, 7}}, []string{"g", "g "}, nil)
	if err != nil || got["g"][at] != 5 || got["g "][at] != 7 {
		t.Errorf("got %v, %v", got, err)
	}
}
