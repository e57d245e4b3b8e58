package audit

import (
	"bytes"
	"encoding/json"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestLineIsBoundedAndCountsTheOmittedObjects(t *testing.T) {
	for _, unit := range []string{"k", "\xff", `"`, `\`, "\u0080", "\U000e0001"} {
		for _, repeats := range []int{1, 30, 300} {
			name := strings.Repeat(unit, repeats)
			shown := text(name)
			r := record{User: shown, Addr: shown, LinkUser: shown, LinkAddr: shown, Command: shown, Node: strings.Repeat("n", 300), Seq: math.MaxInt64}
			const objects = 100
			for range objects {
				r.addObject(name)
			}
			var line bytes.Buffer
			r.appendLine(&line)
			require.LessOrEqual(t, line.Len(), maxLineBytes)
			var written record
			require.NoError(t, json.Unmarshal(line.Bytes(), &written))
			require.Equal(t, objects, len(written.Objects)+written.Omitted)
			if repeats == 1 {
				require.Len(t, written.Objects, maxObjects)
			}
		}
	}
}

func TestStopCountsWhatAFullDiskHasRefused(t *testing.T) {
	l := open(t, Options{Stream: &fakeDisk{}})
	l.Reloaded("aclfile")
	assert.EqualValues(t, 3, l.Close())
}

func TestNewFileGetsTheAccessOfTheOneThatItReplaces(t *testing.T) {
	dir := t.TempDir()
	target, link := filepath.Join(dir, "audit.log"), filepath.Join(dir, "link")
	require.NoError(t, os.Symlink(target, link))
	f, err := openFile(link)
	require.NoError(t, err)
	defer f.close()
	require.EqualValues(t, 0o600, mode(t, target))

	group := os.Getegid()
	if groups, _ := os.Getgroups(); os.Geteuid() == 0 && os.Chown(target, -1, 1) == nil {
		group = 1
	} else if len(groups) > 0 && os.Chown(target, -1, groups[len(groups)-1]) == nil {
		group = groups[len(groups)-1]
	}
	require.NoError(t, os.Chmod(target, 0o662)) // a usual umask removes these bits
	require.NoError(t, os.Rename(target, target+".1"))
	require.NoError(t, f.follow())
	info, err := os.Stat(target)
	require.NoError(t, err)
	assert.EqualValues(t, 0o662, info.Mode())
	assert.EqualValues(t, group, info.Sys().(*syscall.Stat_t).Gid)

	require.NoError(t, os.Rename(target, target+".2"))
	require.NoError(t, os.WriteFile(target, nil, 0o600))
	require.NoError(t, f.follow())
	assert.EqualValues(t, 0o600, mode(t, target), "a file that logrotate has created keeps its mode")
}

// foreignGroup is a file whose group cannot be changed.
type foreignGroup struct{ mode fs.FileMode }

func (*foreignGroup) Chown(int, int) error { return syscall.EPERM }

func (f *foreignGroup) Chmod(mode fs.FileMode) error {
	f.mode = mode
	return nil
}

func TestAccessIsNotCopiedToAnotherGroupOrFromADevice(t *testing.T) {
	regular, err := os.Create(filepath.Join(t.TempDir(), "audit.log"))
	require.NoError(t, err)
	defer regular.Close()
	require.NoError(t, regular.Chmod(0o660))
	var next foreignGroup
	copyAccess(regular, &next)
	assert.EqualValues(t, 0o600, next.mode)

	device, err := os.Open(os.DevNull)
	require.NoError(t, err)
	defer device.Close()
	copyAccess(device, &next)
	assert.EqualValues(t, 0o600, next.mode)
}
