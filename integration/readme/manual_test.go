package readme

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var repository = os.DirFS("../..")

func read(t *testing.T, name string) string {
	t.Helper()
	b, err := fs.ReadFile(repository, name)
	require.NoError(t, err)
	return string(b)
}

// captures returns the first group of every match.
func captures(pattern, text string) (found []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, m[1])
	}
	return found
}

func TestCitedLabelsAreDefined(t *testing.T) {
	label := regexp.MustCompile(`\b([RSHI]\d{1,2}|PROTOCOL \d+(\.\d+)?|DESIGN( \d+)?)\b`)
	defined := captures(`\[([A-Z]+ ?[\d.]+)\]`, read(t, "docs/internals/cluster-protocol.md"))
	cited := map[string]string{}
	require.NoError(t, fs.WalkDir(repository, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, read(t, name), parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for _, comment := range file.Comments {
			for _, l := range label.FindAllString(comment.Text(), -1) {
				cited[l] = name
			}
		}
		return nil
	}))
	require.NotEmpty(t, cited)
	for l, name := range cited {
		assert.Contains(t, defined, l, "%s cites a label that docs/internals/cluster-protocol.md lacks", name)
	}
}

func TestDependenciesAreExplained(t *testing.T) {
	modules := captures(`(?m)^\t(?:github.com/)?(\S+?)(?:/v\d+)? v\S+$`, read(t, "go.mod"))
	require.NotEmpty(t, modules)
	assert.Subset(t, captures("`([^`\\n]+)`", read(t, "docs/internals/dependencies.md")), modules)
}

func TestFolderTablesAreComplete(t *testing.T) {
	for _, dir := range []string{"integration", "scripts"} {
		entries, err := fs.ReadDir(repository, dir)
		require.NoError(t, err)
		var names []string
		for _, entry := range entries {
			if name := entry.Name(); name != "README.md" && !strings.HasPrefix(name, ".") {
				names = append(names, name)
			}
		}
		firstColumn := strings.Join(captures(`(?m)^\|([^|]+)`, read(t, dir+"/README.md")), " ")
		assert.ElementsMatch(t, names, captures("`([^`]+)`", firstColumn), "the table in %s/README.md must list each entry once", dir)
	}
}

func anchors(page string) (found []string) {
	punctuation := regexp.MustCompile(`[^\w -]`)
	for _, heading := range captures(`(?m)^#+ (.+)`, strings.ToLower(regexp.MustCompile("(?s)```.*?```").ReplaceAllString(page, ""))) {
		found = append(found, strings.ReplaceAll(punctuation.ReplaceAllString(heading, ""), " ", "-"))
	}
	return found
}

func TestLinksResolve(t *testing.T) {
	const relativeLink = `\]\(([^):\s]+)\)`
	pages, err := fs.Glob(repository, "docs/*/*.md")
	require.NoError(t, err)
	listed := captures(relativeLink, read(t, "README.md"))
	for _, link := range captures(relativeLink, read(t, "docs/reference/README.md")) {
		listed = append(listed, filepath.Join("docs/reference", link))
	}
	assert.Subset(t, listed, pages, "the README or the index of the reference must link every page")
	for _, page := range append(pages, "README.md", "CHANGELOG.md", "CONTRIBUTING.md", "integration/README.md", "scripts/README.md") {
		for _, link := range captures(relativeLink, read(t, page)) {
			file, anchor, _ := strings.Cut(link, "#")
			target := page
			if file != "" {
				target = filepath.Join(filepath.Dir(page), file)
			}
			if text := read(t, target); anchor != "" {
				assert.Contains(t, anchors(text), anchor, "%s links to %s", page, link)
			}
		}
	}
}

// TestCitedPagesExist covers the paths in comments, messages, alert rules, the chart, scripts and all other files.
func TestCitedPagesExist(t *testing.T) {
	cited := 0
	require.NoError(t, fs.WalkDir(repository, ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && (name == ".git" || name == "dist") {
			return fs.SkipDir
		}
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		text := read(t, name)
		if !strings.Contains(text, "docs/") {
			return nil
		}
		for _, path := range captures(`\b(docs/(?:guide|reference|internals)/[\w-]+\.\w+(?:#[\w-]+)?)`, text) {
			cited++
			file, anchor, _ := strings.Cut(path, "#")
			if assert.FileExists(t, "../../"+file, "cited in %s", name) && anchor != "" {
				assert.Contains(t, anchors(read(t, file)), anchor, "%s cites %s", name, path)
			}
		}
		return nil
	}))
	require.NotZero(t, cited)
}

// TestOnlyUpgradeAndFormatsNameReleases exempts the product's own text: command output and the help of metrics.
func TestOnlyUpgradeAndFormatsNameReleases(t *testing.T) {
	pages, err := fs.Glob(repository, "docs/*/*.md")
	require.NoError(t, err)
	for _, page := range append(pages, "README.md", "CONTRIBUTING.md") {
		if !strings.Contains(page, "/upgrade") && page != "docs/internals/formats.md" && page != "docs/reference/metrics.md" {
			text := regexp.MustCompile("(?s)```console\n.*?```").ReplaceAllString(read(t, page), "")
			assert.Empty(t, captures(`[^\d.](0\.[1-9]\.0)\b`, text), "%s names a release; use the upgrade notes", page)
		}
	}
}

func TestCIRunsTheTestCommandOfTheREADME(t *testing.T) {
	commands := captures(`(?m)^(scripts/go\.sh test .*)$`, read(t, "README.md"))
	require.Len(t, commands, 1)
	assert.Contains(t, read(t, ".ci/run"), "\n"+commands[0]+"\n")
}
