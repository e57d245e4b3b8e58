package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
)

const defaultUser = "default"

// sharedTarget describes the users and settings of the cluster that a backup is restored into.
type sharedTarget struct {
	shared map[shared.Key]shared.Text
	local  map[shared.Key]shared.Text // the values in effect
	logins []string                   // the users that the tool and the nodes log in as
}

// SharedChange is what a restore does with the shared items of a backup.
type SharedChange struct {
	Items    []archive.Item
	Warnings []string // one for each item that will differ from the backup, or that overrides a local user
}

func ReadSharedTarget(ctx context.Context, c *session.Cluster) (t sharedTarget, err error) {
	t = sharedTarget{map[shared.Key]shared.Text{}, map[shared.Key]shared.Text{}, []string{cmp.Or(c.Entry.Opts.User, defaultUser)}}
	items, err := SharedItems(ctx, c)
	if err != nil {
		return t, err
	}
	for _, item := range items {
		t.shared[item.Key] = item.Value
	}
	nodes, holders := c.Live(), map[string]int{}
	for _, r := range nodes {
		replies, err := r.Pipeline(ctx, [][]string{{"CONFIG", "GET", "*"}, {"ACL", "LIST"}})
		if err != nil {
			return t, err
		}
		settings := session.Vitals{}
		settings.Add(replies[0])
		t.logins = append(t.logins, cmp.Or(settings["masteruser"], defaultUser))
		if settings["masterauth"] == "" {
			t.logins = append(t.logins, defaultUser)
		}
		for name, value := range settings {
			t.observe(shared.Setting, name, value)
		}
		for _, line := range replies[1].Texts() {
			name, rules, _ := strings.Cut(strings.TrimPrefix(line, "user "), " ")
			t.observe(shared.User, name, rules)
			holders[name]++
		}
	}
	for name, count := range holders {
		if count < len(nodes) {
			t.observe(shared.User, name, mixedValues)
		}
	}
	return t, nil
}

// mixedValues stands for the value of an item on which the nodes disagree. It matches no user's rules.
const mixedValues = "(differs between nodes)"

func (t sharedTarget) observe(kind shared.Kind, name, value string) {
	key := shared.Key{Kind: kind, Name: shared.Text(name)}
	if other, ok := t.local[key]; ok && string(other) != value {
		value = mixedValues
	}
	t.local[key] = shared.Text(value)
}

// Shares reports whether the cluster has a shared item.
func (t sharedTarget) Shares(key shared.Key) bool {
	_, ok := t.shared[key]
	return ok
}

// Plan chooses the items to write. Without ReplaceUsers, it only adds users that the target neither has nor has deleted.
// It never takes a password or a permission from one of t.logins.
func (t sharedTarget) Plan(saved []archive.Item, o RestoreOptions) (change SharedChange) {
	for _, item := range saved {
		name, local := string(item.Name), t.local[item.Key]
		current, isShared := t.shared[item.Key]
		warn := func(text string) {
			if local != item.Value {
				change.Warnings = append(change.Warnings, fmt.Sprintf("%s %q %s", item.Kind, name, text))
			}
		}
		overrides := ""
		if !isShared && local != "" {
			overrides = "; it becomes shared, and overrides the nodes' own configuration until SHAREDSTATE RELEASE USER " + name
		}
		switch {
		case isShared && current == item.Value && local == item.Value:
		case item.Kind == shared.Setting:
			differs := fmt.Sprintf("is %q, and %q in the backup; ", local, item.Value)
			if name == "protected-mode" || strings.HasPrefix(name, "cluster-bus-") {
				warn(differs + "it is not restored, because it could lock out the nodes")
			} else if o.IntoDatabase != nil {
				warn(differs + "it is left unchanged")
			} else if !o.Settings {
				warn(differs + "--settings restores it")
			} else {
				change.Items = append(change.Items, item)
			}
		case o.SkipUsers, !isShared && local == item.Value:
		case o.IntoDatabase != nil: // a user's permissions would cover the other databases too
		case (isShared || local != "") && !o.ReplaceUsers:
			warn("differs from the backup and is left unchanged; see --replace-users")
		case !slices.Contains(t.logins, name):
			if overrides != "" {
				warn("is replaced" + overrides)
			}
			change.Items = append(change.Items, item)
		default:
			merged, ok := mergePasswords(local, item.Value)
			if !ok || merged == local {
				warn("differs from the backup and is not restored, because this tool or the nodes log in as it")
				continue
			}
			warn("will accept both its current passwords and those in the backup, because this tool or the nodes log in as it" + overrides)
			change.Items = append(change.Items, archive.Item{Key: item.Key, Value: merged})
		}
	}
	return change
}

// mergePasswords adds the saved passwords to a user's current rules. It fails if other rules differ, because a saved password
// must not gain permissions.
func mergePasswords(current, saved shared.Text) (merged shared.Text, ok bool) {
	have, want := strings.Split(string(current), " "), strings.Split(string(saved), " ")
	merged = current
	for _, rule := range want {
		if strings.HasPrefix(rule, "#") && !slices.Contains(have, rule) {
			merged += shared.Text(" " + rule)
		}
	}
	ignored := func(rule string) bool { return strings.HasPrefix(rule, "#") || rule == "sanitize-payload" }
	return merged, slices.Equal(slices.DeleteFunc(have, ignored), slices.DeleteFunc(want, ignored))
}

// planShared plans the change, and has the cluster validate it. It only warns if the user or the server cannot make a change that
// the operator has not asked for.
func (o RestoreOptions) planShared(ctx context.Context, c *session.Cluster, saved []archive.Item) (change SharedChange, err error) {
	if len(saved) == 0 {
		return change, nil
	}
	target, err := ReadSharedTarget(ctx, c)
	if err == nil {
		change = target.Plan(saved, o)
		err = change.Send(ctx, c, "CHECK")
	}
	switch {
	case Unavailable(err) && !o.Settings && !o.ReplaceUsers:
		return SharedChange{Warnings: []string{fmt.Sprintf("not restored: %s: %s", describeItems(saved), err)}}, nil
	case err != nil:
		return change, session.Errorf("Nothing was changed. To restore only the data, add --skip-users and omit --settings.",
			"the cluster cannot take the backup's users or settings: %v", err)
	}
	return change, nil
}

// applyShared makes a planned change, unless it is out of date: writing it could then undo a password rotation.
func applyShared(ctx context.Context, s *session.Session, c *session.Cluster, o RestoreOptions, saved []archive.Item, planned SharedChange) error {
	if len(planned.Items) == 0 {
		return nil
	}
	s.Disconnect() // idle connections may have timed out, and replicas failed, while the keys were loading
	c, err := s.RefreshFromAny(ctx, c)
	if err != nil {
		return err
	}
	target, err := ReadSharedTarget(ctx, c)
	if err != nil {
		return err
	}
	if !slices.Equal(target.Plan(saved, o).Items, planned.Items) {
		return errors.New("another client changed them during the restore")
	}
	return planned.Send(ctx, c, "APPLY")
}

func (change SharedChange) Send(ctx context.Context, c *session.Cluster, mode string) error {
	if len(change.Items) == 0 {
		return nil
	}
	argv := []string{"SHAREDSTATE", "LOAD", mode}
	for _, item := range change.Items {
		argv = append(argv, string(item.Kind), string(item.Name), string(item.Value))
	}
	_, err := c.Entry.Call(ctx, session.LoadTimeout, argv...)
	if reply, ok := errors.AsType[resp.Error](err); ok {
		reason, _, _ := strings.Cut(string(reply), ", with args") // they include password hashes
		return resp.Error(reason)
	}
	return err
}

// savedSettings returns the settings of a backup that have one of the names.
func savedSettings(saved []archive.Item, names ...string) []archive.Item {
	return slices.DeleteFunc(slices.Clone(saved), func(item archive.Item) bool {
		return item.Kind != shared.Setting || !slices.Contains(names, string(item.Name))
	})
}

// restoredMaxmemory returns the limit that the restore sets after the load, or 0. A standby takes a limit only if its keys fit.
func (o RestoreOptions) restoredMaxmemory(saved []archive.Item) (limit int64) {
	if items := savedSettings(saved, "maxmemory"); o.Settings && !o.standby && len(items) > 0 {
		limit, _ = strconv.ParseInt(string(items[0].Value), 10, 64) // planShared rejects an invalid value
	}
	return limit
}

// limitsAdvice names the saved limits, for an error about one of the target's limits.
func limitsAdvice(saved []archive.Item) string {
	limits := savedSettings(saved, "maxmemory", "maxmemory-policy", "maxmemory-cache-databases", "proto-max-bulk-len", "client-query-buffer-limit", "value-compression")
	if len(limits) == 0 {
		return ""
	}
	return " The backup has " + describeItems(limits) + ". With --settings, the keys must fit under both the current and the saved limits."
}

func describeItems(items []archive.Item) string {
	texts := make([]string, len(items))
	for i, item := range items {
		texts[i] = fmt.Sprintf("%s %q", item.Kind, item.Name)
		if item.Kind == shared.Setting {
			texts[i] += fmt.Sprintf(" = %q", item.Value)
		} else if item.Value == "" {
			texts[i] += " (deleted)"
		}
	}
	return strings.Join(texts, ", ")
}
