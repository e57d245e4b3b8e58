package proc

import (
	"flag"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// IsolatedAddress is a local address in the namespace of Isolated that is not a loopback address.
const IsolatedAddress = "198.51.100.1"

// isolatedMarker is set in the environment of that namespace.
const isolatedMarker = "SEXTANT_TEST_ISOLATED"

// Isolated is for top-level tests that listen on other addresses than loopback. It runs the test again in a process with its own
// network namespace and the package's own flags, and returns true only there. The caller must return if the result is false.
func Isolated(t *testing.T) bool {
	t.Helper()
	if os.Getenv(isolatedMarker) != "" {
		return true
	}
	inNamespace := func(argv ...string) ([]byte, error) {
		const setup = `PATH=$PATH:/usr/sbin:/sbin && ip link set lo up && ip address add ` + IsolatedAddress + `/32 dev lo && exec "$@"`
		cmd := exec.CommandContext(t.Context(), "unshare", append([]string{"--map-root-user", "--net", "sh", "-c", setup, "sh"}, argv...)...)
		cmd.Env = append(os.Environ(), isolatedMarker+"=1")
		return cmd.CombinedOutput()
	}
	if out, err := inNamespace("true"); err != nil {
		t.Skipf("cannot create a network namespace with unshare and ip: %v %s", err, out)
	}
	levels := strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") // each level of -test.run is matched on its own
	argv := []string{os.Args[0], "-test.run=^" + levels + "$", "-test.v"}
	flag.Visit(func(f *flag.Flag) {
		if !strings.HasPrefix(f.Name, "test.") || f.Name == "test.short" {
			argv = append(argv, "-"+f.Name+"="+f.Value.String())
		}
	})
	if out, err := inNamespace(argv...); err != nil {
		t.Errorf("in its network namespace: %v\n%s", err, out)
	} else {
		t.Logf("in its network namespace:\n%s", out)
	}
	return false
}
