package login

import (
	"bytes"
	"context"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// Keys are fetched only over https from a trusted server, with limits on size and redirects.
func TestFetchKeys(t *testing.T) {
	keys := keySetOf(t, map[string]crypto.Signer{"ec": testKeys().ec})
	plain := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(keys) }))
	defer plain.Close()
	mux := http.NewServeMux()
	respond := func(b []byte) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(b) }
	}
	mux.Handle("/keys", respond(keys))
	mux.Handle("/moved", http.RedirectHandler("/keys", http.StatusFound))
	mux.Handle("/plain", http.RedirectHandler(plain.URL, http.StatusFound))
	mux.Handle("/round", http.RedirectHandler("/round", http.StatusFound))
	mux.Handle("/large", respond(append(keys, bytes.Repeat([]byte(" "), keySetBytesMax)...)))
	mux.Handle("/text", respond([]byte("<html>")))
	mux.Handle("/empty", respond([]byte(`{"keys":[]}`)))
	server := httptest.NewUnstartedServer(mux)
	server.Config.ErrorLog = log.New(io.Discard, "", 0) // silence the expected handshake error
	server.StartTLS()
	defer server.Close()
	roots := x509.NewCertPool()
	roots.AddCert(server.Certificate())
	for path, want := range map[string]string{
		"/keys": "", "/moved": "", "/plain": "redirected", "/round": "redirected", "/large": "more than", "/text": "invalid JSON Web Key Set", "/empty": "none of the 0 keys", "/none": "404",
	} {
		client := keyClient()
		client.Transport.(*http.Transport).TLSClientConfig = &tls.Config{RootCAs: roots}
		var out bytes.Buffer
		k, err := newKeySet(keySource{server.URL + path, time.Hour}, client, slog.New(slog.NewTextHandler(&out, nil)))
		if err != nil {
			t.Fatal(err)
		}
		k.close()
		if (k.keys.Load() != nil) != (want == "") || !strings.Contains(out.String(), want) {
			t.Errorf("%s: %v, %q", path, k.keys.Load(), out.String())
		}
	}
	strange := keyClient() // does not trust the server's certificate
	k, err := newKeySet(keySource{server.URL + "/keys", time.Hour}, strange, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer k.close()
	if k.keys.Load() != nil {
		t.Error("keys from an untrusted server were accepted")
	}
}

// issuer is a fake key server whose response depends on the number of fetches so far.
type issuer struct {
	reads   atomic.Int32
	respond func(read int32) ([]byte, error)
}

func (i *issuer) RoundTrip(r *http.Request) (*http.Response, error) {
	b, err := i.respond(i.reads.Add(1))
	if err != nil {
		return nil, err
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(b)), Request: r}, nil
}

// Keys are reloaded periodically and when a key is unknown, but a flood of tokens does not increase the reload rate.
func TestKeysAreReloaded(t *testing.T) {
	old := keySetOf(t, map[string]crypto.Signer{"old": testKeys().ec})
	both := keySetOf(t, map[string]crypto.Signer{"old": testKeys().ec, "new": testKeys().stranger})
	text := signed(t, jose.ES256, testKeys().stranger, "new", claims{"sub": "alice"})
	token, err := jose.ParseSignedCompact(text, algorithms)
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		i := &issuer{respond: func(read int32) ([]byte, error) {
			switch {
			case read == 1 || read == 4:
				return nil, errors.New("down")
			case read < 4:
				return old, nil
			}
			return both, nil
		}}
		k, err := newKeySet(keySource{"https://issuer/keys", time.Hour}, &http.Client{Transport: i}, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		defer k.close()
		wait := func(d time.Duration) {
			ctx, cancel := context.WithTimeout(context.Background(), d)
			defer cancel()
			<-ctx.Done()
			synctest.Wait()
		}
		check := func(reads int32, want error) {
			t.Helper()
			if _, err := k.verify(token); i.reads.Load() != reads || (err == nil) != (want == nil) || errors.Is(want, errNoKeys) && !errors.Is(err, errNoKeys) {
				t.Fatalf("after %d reads, want %d: %v", i.reads.Load(), reads, err)
			}
		}
		missing := errors.New("there is no such key")
		check(1, errNoKeys)
		wait(keySetPause)
		check(2, missing) // the failed verification triggered an early reload
		for range 1000 {
			check(2, missing)
			wait(keySetPause / 1001)
		}
		check(2, missing)
		wait(keySetPause)
		check(3, missing)
		wait(keySetPause)
		check(4, missing) // the issuer is down, so the previous keys remain in use
		if keys := *k.keys.Load(); len(keys) != 1 || keys[0].KeyID != "old" {
			t.Fatalf("got %+v", keys)
		}
		wait(keySetPause)
		check(5, nil)
		wait(time.Hour - 2*keySetPause)
		check(5, nil)
		wait(2 * keySetPause)
		check(6, nil)
	})
}
