//go:build integration

package console_test

import (
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

const seriesSamples, seriesStart = 2500, 1_700_000_000_000

func startNodeWithSeries(t *testing.T) *node {
	n := startNode(t, client.Options{})
	n.Must("TS.CREATE", "temp", "LABELS", "room", "<u>lab</u>")
	n.Must("TS.CREATE", "hourly")
	n.Must("TS.CREATE", "unused")
	n.Must("TS.CREATERULE", "temp", "hourly", "AGGREGATION", "avg", 3_600_000)
	n.Must("EVAL", `for i = 1, ARGV[1] do
		redis.call('TS.ADD', 'temp', string.format('%d', ARGV[2] + i * 10000), i % 900 == 0 and 'nan' or 20 + 5 * math.sin(i / 99))
	end`, 0, seriesSamples, seriesStart)
	return n
}

func TestSeriesIsPagedNewestFirst(t *testing.T) {
	t.Parallel()
	s := startNodeWithSeries(t).login("", "")
	times, pages := s.column("temp", 0)
	require.Len(t, times, seriesSamples)
	require.Greater(t, pages, 1)
	for i, time := range times {
		require.Equal(t, strconv.Itoa(seriesStart+(seriesSamples-i)*10000), time)
	}
	require.Equal(t, http.StatusBadRequest, s.status("value", request{Key: []byte("temp"), Cursor: "-"}))
}

func TestBrowserChartsASeries(t *testing.T) {
	t.Parallel()
	proc.SkipIfShort(t, "starts a browser")
	b, n := startBrowser(t), startNodeWithSeries(t)
	n.Must("TS.ADD", "nanos", "1700000000000000001", 1, "LABELS", "long", strings.Repeat("x", 1000))
	n.Must("TS.ADD", "nanos", "1700000000000000300", 2)
	b.call("Page.navigate", `{"url":`+quote(n.url+"/#keys")+`}`)
	b.click("form button", "Log in")
	b.click("td button, .leaf button", "unused")
	b.see(".value .empty", "no samples")
	b.click("td button, .leaf button", "temp")
	b.see(".value .badge", "room=<u>lab</u>")
	b.see(".value .samples canvas", "")
	b.screenshot("series")
	b.click(".value td button", "hourly")
	b.see(".value small", "Compacted from")
	b.click("td button, .leaf button", "nanos")
	b.see(".value .badge", "long=")
	b.see(".value .samples canvas", "")
	require.Equal(t, "true", b.eval("document.documentElement.scrollWidth <= innerWidth"))
}

func TestBrowserChartsNearlyEqualValues(t *testing.T) {
	t.Parallel()
	proc.SkipIfShort(t, "starts a browser")
	b, n := startBrowser(t), startNode(t, client.Options{})
	n.Must("TS.ADD", "ratio", seriesStart, "1")
	n.Must("TS.ADD", "ratio", seriesStart+1000, "1.0000001")
	b.call("Page.navigate", `{"url":`+quote(n.url+"/#keys")+`}`)
	b.click("form button", "Log in")
	b.click("td button, .leaf button", "ratio")
	b.see(".value .samples canvas", "")
}
