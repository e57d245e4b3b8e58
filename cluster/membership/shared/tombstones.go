package shared

import (
	"crypto/sha256"
	"slices"
	"sort"
	"strings"
)

// A deleted user may be in the ACL file of any node, including one that is down, so its deletion is never forgotten. Old tombstones
// of users shrink to digests of their names, which one entry holds in sorted order. MaxBytes bounds that entry.

const (
	maxTombstones = 4096
	// compactedTombstones is how many remain after a compaction. Each compaction sends all digests to every member.
	compactedTombstones = maxTombstones * 3 / 4

	digestBytes      = 8
	digestKind  Kind = "deleted"
	digestName       = "users"
)

func digestOf(name string) string {
	sum := sha256.Sum256([]byte(name))
	return string(sum[:digestBytes])
}

func (s State) digests() string {
	e, _ := s.Get(digestKind, digestName)
	return string(e.Value)
}

// findDigest returns the offset at which digest is or belongs.
func findDigest(digests, digest string) (offset int, found bool) {
	i, found := sort.Find(len(digests)/digestBytes, func(i int) int { return strings.Compare(digest, digests[i*digestBytes:][:digestBytes]) })
	return i * digestBytes, found
}

func (s State) hasDigestOf(name string) bool {
	_, found := findDigest(s.digests(), digestOf(name))
	return found
}

func (d *Draft) releaseDigest(name string) bool {
	digests := d.digests()
	at, found := findDigest(digests, digestOf(name))
	if found {
		d.Set(digestKind, digestName, digests[:at]+digests[at+digestBytes:])
	}
	return found
}

// compactTombstones enforces maxTombstones. It drops the oldest, and keeps digests of those that are users.
func (d *Draft) compactTombstones() {
	var versions []uint64
	for _, e := range d.Entries {
		if e.Deleted {
			versions = append(versions, e.Version)
		}
	}
	if len(versions) <= maxTombstones {
		return
	}
	slices.Sort(versions)
	oldest := versions[len(versions)-compactedTombstones]
	isOld := func(e Entry) bool { return e.Deleted && e.Version < oldest }
	var added []string
	for _, e := range d.Of(User) {
		if isOld(e) {
			added = append(added, digestOf(string(e.Name)))
		}
	}
	d.Entries = slices.DeleteFunc(d.Entries, isOld)
	if len(added) > 0 {
		d.Set(digestKind, digestName, mergeDigests(d.digests(), added))
	}
}

func mergeDigests(digests string, added []string) string {
	var merged strings.Builder
	for _, digest := range slices.Compact(slices.Sorted(slices.Values(added))) {
		at, found := findDigest(digests, digest)
		merged.WriteString(digests[:at])
		digests = digests[at:]
		if !found {
			merged.WriteString(digest)
		}
	}
	return merged.String() + digests
}
