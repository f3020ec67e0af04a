package peers

import (
	"bufio"
	"net"
	"net/http"
	"strings"

	"repld/internal/operate/admin"
)

// IsTooOld implements [replicate.MeshOptions.IsTooOld]. It sends a field that 0.9.0 has added,
// because a node that is embedded in a program reports no release. The value has the wrong type, so
// the request has no effect.
func IsTooOld(open func(kind string) (net.Conn, error)) (bool, error) {
	c, err := open(StreamHTTP)
	if err != nil {
		return false, err
	}
	defer c.Close()
	body := strings.NewReader(`{"skip_lagged": 0}`)
	req, err := http.NewRequest(http.MethodPost, "http://peer"+PathAdmin+admin.Verify.Path, body)
	if err != nil {
		return false, err
	}
	if err := req.Write(c); err != nil {
		return false, err
	}
	resp, err := http.ReadResponse(bufio.NewReader(c), req)
	if err != nil {
		return false, err
	}
	defer resp.Body.Close()
	return strings.Contains(ReadError("", resp).Message, "unknown field"), nil
}
