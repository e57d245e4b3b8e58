package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/store"
)

// The directives that decide which keys a node may evict.
const (
	MaxMemoryPolicy = "maxmemory-policy"
	CacheDatabases  = "maxmemory-cache-databases"
	cachePolicy     = "maxmemory-cache-policy"
)

// EvictionDirectives must change in one step. A node could otherwise evict protected keys between two of the changes.
var EvictionDirectives = []string{"maxmemory", MaxMemoryPolicy, CacheDatabases, cachePolicy}

var errCachesWithPolicy = errors.New("maxmemory-cache-databases needs maxmemory-policy noeviction. Set both together, and choose the " +
	"caches' policy with maxmemory-cache-policy. To evict from all databases instead, set maxmemory-cache-databases to \"\"")

var errHiddenPolicy = errors.New("without the list, this node's maxmemory-policy would evict the keys of all databases. " +
	"Set maxmemory-policy in the same command")

// EvictionScope returns the keys that the node may evict. Cache databases take precedence over maxmemory-policy, which the shared
// settings can change on a node that has them in its file.
func EvictionScope(v *Values) store.EvictionScope {
	if v.MaxMemoryCacheDatabases.Empty() {
		return store.EvictionScope{Policy: v.MaxMemoryPolicy}
	}
	return store.EvictionScope{Policy: v.MaxMemoryCachePolicy, Caches: v.MaxMemoryCacheDatabases}
}

// ReportedPolicy returns the maxmemory-policy that is in effect: noeviction on a node with cache databases.
func ReportedPolicy(v *Values) EvictionPolicy {
	if v.MaxMemoryCacheDatabases.Empty() {
		return v.MaxMemoryPolicy
	}
	return store.NoEviction
}

func policyDirective() *directive {
	d := choice(MaxMemoryPolicy, "", evictionPolicyNames, "noeviction", mutable,
		func(v *Values) *EvictionPolicy { return &v.MaxMemoryPolicy },
		"Which keys are evicted when maxmemory is reached.")
	d.lines = func(v *Values) ([]string, bool) { // a file with cache databases and another policy would not load
		policy := ReportedPolicy(v)
		return []string{policy.String()}, policy != store.NoEviction || !v.MaxMemoryCacheDatabases.Empty() // an included file may have one
	}
	return d
}

func cacheDatabasesDirective() *directive {
	d := &directive{
		name: CacheDatabases, flags: mutable | multi, accepts: "database ...",
		doc:     "The only databases from which a full node evicts. It needs maxmemory-policy noeviction.",
		initial: func(v *Values) { v.MaxMemoryCacheDatabases = store.DatabaseSet{} },
		get:     func(v *Values) string { return v.MaxMemoryCacheDatabases.String() },
		set: func(v *Values, words []string, _ setting) error {
			var caches store.DatabaseSet
			for word := range strings.FieldsSeq(strings.Join(words, " ")) {
				db, ok := strictInt(word)
				if !ok || db < 0 || db >= store.MaxDatabases {
					return fmt.Errorf("argument(s) must be database numbers from 0 to %d, separated by spaces", store.MaxDatabases-1)
				}
				if !caches.Has(int(db)) {
					caches = caches.With(int(db))
				}
			}
			v.MaxMemoryCacheDatabases = caches
			return nil
		},
		lines: func(v *Values) ([]string, bool) {
			if v.MaxMemoryCacheDatabases.Empty() {
				return nil, false
			}
			return []string{v.MaxMemoryCacheDatabases.String()}, true
		},
	}
	return d
}

func cachePolicyDirective() *directive {
	names := slices.DeleteFunc(slices.Clone(evictionPolicyNames), func(n named[EvictionPolicy]) bool { return !n.value.AllKeys() })
	return choice(cachePolicy, "", names, "allkeys-lru", mutable,
		func(v *Values) *EvictionPolicy { return &v.MaxMemoryCachePolicy },
		"Which keys are evicted from maxmemory-cache-databases.")
}

func checkCachePolicy(v *Values) error {
	if ReportedPolicy(v) != v.MaxMemoryPolicy {
		return errCachesWithPolicy
	}
	return nil
}

func checkCachesExist(v *Values) error {
	for db := range v.MaxMemoryCacheDatabases.All {
		if int64(db) >= v.Databases {
			return fmt.Errorf("%s lists database %d, but the node's last database is %d", CacheDatabases, db, v.Databases-1)
		}
	}
	return nil
}

// checkCaches validates the result of a CONFIG SET, and returns the directive at fault. It does not object to a conflict that the
// assignments leave untouched.
func checkCaches(assignments []assignment) (failed string, err error) {
	for _, a := range assignments {
		v := assignments[len(assignments)-1].after
		switch a.directive.name {
		case CacheDatabases:
			err = cmp.Or(checkCachePolicy(v), checkCachesExist(v))
			if err == nil && checkCachePolicy(assignments[0].before) != nil && !slices.ContainsFunc(assignments, setsPolicy) {
				err = errHiddenPolicy
			}
		case MaxMemoryPolicy:
			err = checkCachePolicy(v)
		}
		if err != nil {
			return a.directive.name, err
		}
	}
	return "", nil
}

func setsPolicy(a assignment) bool { return a.directive.name == MaxMemoryPolicy }
