package producer

import "ottla/internal/protocol/batch"

// IncomingOf converts a batch header to the input for Check. It leaves Marker unset, because the header does not
// distinguish a commit from an abort.
func IncomingOf(h batch.Header) Incoming {
	return Incoming{
		Epoch:         h.ProducerEpoch,
		BaseSequence:  h.BaseSequence,
		LastSequence:  h.LastSequence(),
		Transactional: h.Transactional(),
	}
}

// StoredOf returns the metadata that a producer entry keeps for the appended batch with header h.
func StoredOf(h batch.Header) Stored {
	return Stored{
		BaseSequence: h.BaseSequence,
		LastSequence: h.LastSequence(),
		BaseOffset:   h.BaseOffset,
		LastOffset:   h.LastOffset(),
		Timestamp:    h.MaxTimestamp,
	}
}
