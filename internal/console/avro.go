package console

import (
	"errors"

	"ottla/internal/schema"
)

// decodedBytesMax is the largest key or value that is decoded.
const decodedBytesMax = 1 << 20

// registry decodes data that starts with a schema id.
type registry struct{ session *schema.Session }

func isFramed(b []byte) bool { return len(b) >= 5 && b[0] == 0 }

// decode converts b to JSON. whole is false if the value is too large to decode.
func (r *registry) decode(b []byte, whole bool) ([]byte, error) {
	switch {
	case r == nil:
		return nil, errors.New("the console has no schema registry; set console.schema.registry.url or pass --schema-registry")
	case !whole:
		return nil, errors.New("the data is too large to decode on this page")
	}
	decoded, _, err := r.session.Decode(nil, schema.Part{}, b)
	return decoded, err
}
