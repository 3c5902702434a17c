package catalog

import (
	"errors"
	"slices"
	"testing"

	"ottla/internal/base/disk"
)

func TestImportedIDIsUsedOnce(t *testing.T) {
	mem := disk.NewMem()
	n := startNode(t, mem)
	topic := importedTopic("a", 1)
	topic.ID = [16]byte{0xf8, 1} // Its text starts with a dash, as that of an old Kafka's id may.
	own := n.create("own", 1)
	if got := beginImport(t, n.c, topic).ID; got != topic.ID {
		t.Fatalf("the id is %x", got)
	}
	noErrors(t, n.c.DeleteTopic("a"), n.c.awaitDeletion("a"))
	n.stop()
	n = startNode(t, mem)
	defer n.stop()
	free, err := n.c.FreeIDs([][16]byte{topic.ID, own.ID, {}, {15: 1}, {2}, {2}})
	if err != nil || !slices.Equal(free, []bool{false, false, false, false, true, false}) {
		t.Errorf("free: %v, %v", free, err)
	}
	if err := n.c.BeginImport([]ImportedTopic{topic}, testSource); !errors.Is(err, ErrInvalidRequest) {
		t.Errorf("the id of a deleted topic: %v", err)
	}
}
