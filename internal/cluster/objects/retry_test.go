package objects

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestPatience checks that retries stop with the cause when Patience runs out, and that without a limit they continue
// until the store recovers.
func TestPatience(t *testing.T) {
	limited := Patience{Refusal: 2 * time.Second, Failure: 30 * time.Second}
	for _, c := range []struct {
		patience Patience
		cause    error
		after    time.Duration
	}{
		{limited, ErrRefused, limited.Refusal},
		{limited, errors.New("status 500"), limited.Failure},
		{Patience{}, ErrRefused, time.Hour},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			o := observe(stubStore{Mem: NewMem(), get: func(*Mem, string) ([]byte, error) {
				if time.Since(began) < time.Hour {
					return nil, c.cause
				}
				return nil, nil
			}})
			o.SetPatience(c.patience)
			for range 100 { // once one request has run out of retries, the others fail immediately
				_, err := Retrying(o).Get(t.Context(), "1", 0, -1)
				gaveUp := errors.Is(err, ErrGaveUp) && errors.Is(err, c.cause) && errors.Is(o.ReadErr(), c.cause)
				if took := time.Since(began); gaveUp != (c.patience == limited) || took < c.after || took > c.after+pauseMax {
					t.Fatalf("%+v: %v after %s", c, err, took)
				}
			}
		})
	}
}

// TestLongList checks that a listing resumes at the page that failed, and has no overall timeout.
func TestLongList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const pages = 5
		requests := 0
		s := stubStore{Mem: NewMem(), list: func(m *Mem, prefix, after string, limit int) ([]Object, error) {
			<-time.After(time.Duration(min(limit, pages*pageMax)) * time.Second / pageMax / 2)
			if requests++; requests%2 == 0 {
				return nil, errors.New("status 503")
			}
			return m.List(context.Background(), prefix, after, limit)
		}}
		for i := range pages*pageMax - 1 {
			_ = s.Mem.create(fmt.Sprintf("log/%04d", i), nil)
		}
		if all, err := Retrying(observe(s)).List(t.Context(), "log/", "", math.MaxInt); len(all) != pages*pageMax-1 || requests != 2*pages-1 || err != nil {
			t.Errorf("%d objects in %d requests, %v", len(all), requests, err)
		}
		names, err := Find(t.Context(), s, "log/", "", 1, func(name string) bool { return strings.HasPrefix(name, "log/3") })
		if !slices.Equal(names, []string{"log/3000"}) || err != nil {
			t.Errorf("found %q, %v", names, err)
		}
	})
}

// TestClaim checks that Claim recognizes its own object by content if the first attempt created it but returned an
// error.
func TestClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, first := range []error{ErrNoResponse, fs.ErrNotExist} {
			s := stubStore{Mem: NewMem(), create: func(_ context.Context, m *Mem, name string, data []byte) error {
				if err := m.create(name, data); err != nil {
					return err
				}
				return first
			}}
			for i, data := range []string{"ours", "theirs"} {
				if ours, err := Claim(t.Context(), s, "1", []byte(data)); ours != (i == 0) || err != nil {
					t.Errorf("%s after %v: %t, %v", data, first, ours, err)
				}
			}
		}
	})
}
