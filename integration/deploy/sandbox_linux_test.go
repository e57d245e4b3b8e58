//go:build integration

package deploy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/soak"
	"github.com/sextantdb/sextant/integration/proc"
)

const (
	gateway    = "10.244.0.1"
	entrypoint = "/usr/bin/sextant" // as in the Dockerfile
)

// isolated reports whether the calling test runs in its own network namespace; see proc.Isolated.
func isolated(t *testing.T, programs ...string) bool {
	if !soak.Enabled() {
		t.Skip("scripts/soak.sh deploy runs this test")
	}
	need(t, append(programs, "nsenter")...)
	return proc.Isolated(t)
}

// network is a bridge in the test's network namespace, with a hosts file in place of DNS.
type network struct {
	dir, binary string
	sandboxes   atomic.Int32
}

func newNetwork(t *testing.T) *network {
	n := &network{dir: t.TempDir(), binary: proc.Binary()}
	require.NoError(t, os.Mkdir(filepath.Join(n.dir, "names"), 0o700))
	require.NoError(t, n.publish(nil))
	require.NoError(t, shell("ip link add name bridge0 type bridge; ip address add "+gateway+"/16 dev bridge0; ip link set bridge0 up"))
	return n
}

func shell(script string, args ...string) error {
	_, err := output(context.Background(), nil, append([]string{"sh", "-ec", script, "sh"}, args...)...)
	return err
}

// publish replaces the hosts file with lines of "ADDRESS NAME". Go caches it for five seconds, like a DNS record.
func (n *network) publish(lines []string) error {
	next := filepath.Join(n.dir, "names", "next")
	if err := os.WriteFile(next, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
		return err
	}
	return os.Rename(next, filepath.Join(n.dir, "names", "hosts"))
}

// resolve replaces a published name in addr with its address, for clients outside the sandboxes.
func (n *network) resolve(addr string) string {
	host, port, _ := net.SplitHostPort(addr)
	hosts, _ := os.ReadFile(filepath.Join(n.dir, "names", "hosts"))
	for line := range strings.Lines(string(hosts)) {
		if words := strings.Fields(line); slices.Contains(words, host) {
			return net.JoinHostPort(words[0], port)
		}
	}
	return addr
}

// sandbox is a network namespace on the bridge, with an address that is never reused.
type sandbox struct {
	network *network
	ip      string
	binary  string
	dir     string
	holder  *exec.Cmd // keeps the namespace alive between containers
}

func (n *network) newSandbox() (*sandbox, error) {
	id := int(n.sandboxes.Add(1))
	s := &sandbox{network: n, binary: n.binary, ip: fmt.Sprintf("10.244.%d.%d", 1+id/200, 1+id%200), dir: filepath.Join(n.dir, strconv.Itoa(id))}
	s.holder = exec.Command("unshare", "--net", "sh", "-c", "echo; exec sleep infinity")
	created, err := s.holder.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := proc.Start(s.holder); err != nil {
		return nil, err
	}
	if _, err = created.Read(make([]byte, 1)); err == nil {
		err = shell(`ip link add name "veth$1" master bridge0 up type veth peer name eth0 netns "$2"
			nsenter --net --target "$2" sh -ec "ip link set lo up; ip address add $3/16 dev eth0; ip link set eth0 up; ip route add default via $4"`,
			strconv.Itoa(id), strconv.Itoa(s.holder.Process.Pid), s.ip, gateway)
	}
	if err = errors.Join(err, os.Mkdir(s.dir, 0o700)); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func (s *sandbox) close() {
	_ = s.holder.Process.Kill()
	_ = s.holder.Wait() // it reports the signal
}

type mount struct {
	source, target string
	readOnly       bool
}

// enterImage builds a read-only root with the binary and the volumes, and runs a command in it. The test
// binary may be dynamically linked, so the root also has the libraries. The arguments are the root, the
// binary, the directory of the hosts file, SOURCE TARGET MODE for each volume, "--" and the command.
const enterImage = `root=$1 binary=$2 names=$3; shift 3
attach() { if [ -d "$1" ]; then mkdir -p "$root$2"; else touch "$root$2"; fi; mount --rbind "$1" "$root$2"; }
mkdir -p "$root"; mount -t tmpfs image "$root"; mkdir -p "$root/usr/bin" "$root/etc" "$root/data"
attach "$binary" ` + entrypoint + `
attach "$names" /names; ln -s /names/hosts "$root/etc/hosts"; echo "nameserver 127.0.0.1" >"$root/etc/resolv.conf"
echo "hosts: files" >"$root/etc/nsswitch.conf" # an unknown name is not found, as with a working DNS server
for dir in /dev /proc /lib /lib64; do [ ! -d $dir ] || attach $dir $dir; done
while [ "$1" != -- ]; do attach "$1" "$2"; [ "$3" = false ] || mount -o remount,bind,ro "$root$2"; shift 3; done; shift
mount -o remount,ro "$root"
exec unshare --root="$root" --wd=/data "$@"`

// command returns a process that runs argv in the sandbox, as a container of the image would.
func (s *sandbox) command(argv, env []string, mounts []mount) *exec.Cmd {
	args := []string{"--net", "--target", strconv.Itoa(s.holder.Process.Pid), "unshare", "--mount", "sh", "-ec", enterImage, "sh",
		filepath.Join(s.dir, "root"), s.binary, filepath.Join(s.network.dir, "names")}
	for _, m := range mounts {
		args = append(args, m.source, m.target, strconv.FormatBool(m.readOnly))
	}
	cmd := exec.Command("nsenter", append(append(args, "--"), argv...)...)
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH"), "GODEBUG=netdns=go"}, env...)
	return cmd
}

// forward passes each connection of listener to the address that backend returns, until the listener is closed.
func forward(ctx context.Context, listener net.Listener, backend func() string) {
	for {
		front, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer func() { _ = front.Close() }()
			back, err := new(net.Dialer).DialContext(ctx, "tcp", backend())
			if err != nil {
				return
			}
			go func() {
				_, _ = io.Copy(back, front)
				_ = back.Close()
			}()
			_, _ = io.Copy(front, back)
		}()
	}
}
