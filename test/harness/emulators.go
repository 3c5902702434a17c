package harness

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"ottla/test/cluster/delayed"
	"ottla/test/cluster/flaky"
)

const (
	fakeGCSVersion = "v1.56.1"
	// Versions of Azurite before 3.37.0 ignore the start of a listing.
	azuriteVersion = "3.38.0"

	azureAccount, azureKey = "harness", "the key of an emulator"
	// emulatorStartMax is the timeout for an installed emulator to start. It allows for a busy machine.
	emulatorStartMax = 2 * time.Minute
)

// emulator describes a server that imitates a provider's storage.
type emulator struct {
	location string
	service  flaky.Service
	env      func(address string) []string
	// command installs the server if necessary, and returns the command that runs it.
	command func(ctx context.Context, address *net.TCPAddr) (*exec.Cmd, error)
	// createBucket returns the request that creates the bucket.
	createBucket func(ctx context.Context, address string) (*http.Request, error)
}

var emulators = map[string]emulator{
	"gcs": {"gs://" + delayed.Bucket + "/cluster", flaky.Google{}, googleEnv, fakeGCSCommand, createGoogleBucket},
	"azure": {
		"azblob://" + azureAccount + "/" + delayed.Bucket + "/cluster", flaky.Azure{}, azureEnv, azuriteCommand,
		createAzureContainer,
	},
}

// startEmulator starts the emulator with an empty bucket, and creates its proxy.
func (s *Store) startEmulator(ctx context.Context, e emulator) error {
	address, err := FreeAddress()
	if err != nil {
		return err
	}
	cmd, err := e.command(ctx, address)
	if err != nil {
		return err
	}
	cmd.Dir = s.Dir
	if s.emulator, err = StartProcess(cmd, filepath.Join(s.Dir, "emulator.log")); err != nil {
		return err
	}
	s.Service = e.service
	s.Proxy = flaky.New(e.service, address.String(), s.Faults)
	ctx, cancel := context.WithTimeout(ctx, emulatorStartMax)
	defer cancel()
	if err := s.emulator.Poll(ctx, func() error { return tryConnect(address) }); err != nil {
		return err
	}
	req, err := e.createBucket(ctx, address.String())
	if err != nil {
		return err
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if body, err := io.ReadAll(resp.Body); err != nil || resp.StatusCode >= http.StatusMultipleChoices {
		return errors.Join(fmt.Errorf("failed to create the bucket: %s: %s", resp.Status, body), err)
	}
	return nil
}

// serveProxy makes the emulator reachable at the address of the store.
func (s *Store) serveProxy() error {
	l, err := net.ListenTCP("tcp", s.address)
	if err != nil {
		return err
	}
	server := &http.Server{Handler: s.Proxy}
	// The server does not know its listener before Serve has started.
	s.closeProxy = func() { _, _ = l.Close(), server.Close() }
	go func() { _ = server.Serve(l) }() // Serve returns when the server is closed.
	return nil
}

func googleEnv(address string) []string {
	// With a file that has no credentials, a search for them would fail before it reaches the metadata service.
	return []string{"STORAGE_EMULATOR_HOST=http://" + address, "GOOGLE_APPLICATION_CREDENTIALS=" + os.DevNull}
}

func fakeGCSCommand(ctx context.Context, address *net.TCPAddr) (*exec.Cmd, error) {
	binary, err := goInstall(ctx, "github.com/fsouza/fake-gcs-server", fakeGCSVersion)
	if err != nil {
		return nil, err
	}
	// The memory backend scans all objects for each request, under one lock. With a few thousand objects, it cannot
	// keep up with a cluster. The root is relative to the directory of the store.
	cmd := exec.Command(binary, "-scheme", "http", "-host", address.IP.String(), "-port", fmt.Sprint(address.Port),
		"-backend", "filesystem", "-filesystem-root", "objects", "-log-level", "error")
	cmd.Env = []string{} // The server reads variables as settings.
	return cmd, nil
}

func createGoogleBucket(ctx context.Context, address string) (*http.Request, error) {
	body := strings.NewReader(`{"name": "` + delayed.Bucket + `"}`)
	return http.NewRequestWithContext(ctx, http.MethodPost, "http://"+address+"/storage/v1/b", body)
}

func azureEnv(address string) []string {
	return []string{fmt.Sprintf(
		"AZURE_STORAGE_CONNECTION_STRING=DefaultEndpointsProtocol=http;AccountName=%s;AccountKey=%s;BlobEndpoint=http://%s/%[1]s",
		azureAccount, base64.StdEncoding.EncodeToString([]byte(azureKey)), address)}
}

func azuriteCommand(ctx context.Context, address *net.TCPAddr) (*exec.Cmd, error) {
	script, err := install("azurite-"+azuriteVersion, "node_modules/.bin/azurite-blob", func(dir string) *exec.Cmd {
		return exec.CommandContext(ctx, "npm", "install", "--prefix", dir, "--ignore-scripts",
			"--no-audit", "--no-fund", "--save-exact", "azurite@"+azuriteVersion)
	})
	if err != nil {
		return nil, err
	}
	// After ten minutes, Azurite would collect the content of deleted blobs, and respond to no request for minutes.
	// It has no flag for that interval, so set it to a day before the server starts.
	//
	// Azurite deletes a blob from its database as a batch, after which all indexes are sorted again. Among thousands of
	// blobs, a sweep would block the server for minutes. The removal of a single document updates the indexes in place.
	//
	// Azurite has one thread, and needs about 3 ms of it for a request. With an equal share of two busy cores, the
	// thousands of reads after a crash of all brokers take 40 s. A higher priority needs root, and is optional.
	const start = `const main = fs.realpathSync(process.argv[1]);
		try { os.setPriority(-10); } catch {}
		require(path.join(main, "../utils/constants.js")).DEFAULT_GC_INTERVAL_MS = 24 * 3600 * 1000;
		require(require.resolve("lokijs", {paths: [main]})).Collection.prototype.removeBatchByPositions = function (positions) {
			positions.map((position) => this.data[position]).forEach((document) => this.remove(document));
		};
		require(main);`
	cmd := exec.Command("node", "--eval", start, "--", script,
		"--blobHost", address.IP.String(), "--blobPort", fmt.Sprint(address.Port),
		"--inMemoryPersistence", "--disableTelemetry", "--silent")
	cmd.Env = []string{"AZURITE_ACCOUNTS=" + azureAccount + ":" + base64.StdEncoding.EncodeToString([]byte(azureKey))}
	return cmd, nil
}

func createAzureContainer(ctx context.Context, address string) (*http.Request, error) {
	const version, path = "2026-02-06", "/" + azureAccount + "/" + delayed.Bucket
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, "http://"+address+path+"?restype=container", nil)
	if err != nil {
		return nil, err
	}
	date := time.Now().UTC().Format(http.TimeFormat)
	// The signature covers the method, eleven standard headers that are empty here, Azure's headers, and the resource.
	mac := hmac.New(sha256.New, []byte(azureKey))
	fmt.Fprintf(mac, "PUT%sx-ms-date:%s\nx-ms-version:%s\n/%s%s\nrestype:container",
		strings.Repeat("\n", 12), date, version, azureAccount, path)
	req.Header.Set("X-Ms-Date", date)
	req.Header.Set("X-Ms-Version", version)
	req.Header.Set("Authorization", "SharedKey "+azureAccount+":"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	return req, nil
}
