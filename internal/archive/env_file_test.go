package archive

import (
	"os"
	"path/filepath"
	"testing"
)

func TestAdoptCredentials(t *testing.T) {
	const id, key = "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"
	for _, tc := range []struct{ file, own, want string }{
		{id + "=i\n" + key + "=k/+=\n", "", "i k/+="},
		{"\ufeff" + id + " = 'i'\r\n#" + id + "=old\r\n" + key + `="k\"\$"`, "", `i k"$`},
		{id + "=i\n" + key + "=k\n", "own", "own "},
	} {
		dir := t.TempDir()
		for _, name := range s3Variables() {
			t.Setenv(name, "")
		}
		t.Setenv(id, tc.own)
		t.Setenv("AWS_SHARED_CREDENTIALS_FILE", dir+"/none")
		text := tc.file + "\nAWS_SHARED_CREDENTIALS_FILE=other"
		must(t, os.WriteFile(filepath.Join(dir, EnvFile), []byte(text), 0o600))
		AdoptCredentials(filepath.Join(dir, "repld.yml"))
		got := os.Getenv(id) + " " + os.Getenv(key)
		if got != tc.want || os.Getenv("AWS_SHARED_CREDENTIALS_FILE") == "other" {
			t.Errorf("%q gives %q, want only %q", tc.file, got, tc.want)
		}
	}
}
