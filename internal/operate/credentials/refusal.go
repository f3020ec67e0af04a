package credentials

import (
	"errors"
	"fmt"

	"repld/internal/operate/setup"
)

// ErrRefused marks the errors that need an operator. After any other, a call can be repeated.
var ErrRefused = errors.New("refused")

func refusef(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrRefused, fmt.Errorf(format, args...))
}

func (r *Release) kubectl() string { return "kubectl --namespace " + r.Namespace }

func (r *Release) errForeign(s secret) error {
	return refusef("the chart did not make the Secret %s, and does not change it. If it has this "+
		"cluster's credentials, set credentials.generate=false. Otherwise give a new release "+
		"another name or fullnameOverride", r.secretName(s))
}

func (r *Release) errUnchecked() error {
	return refusef(`the nodes of %[2]s were installed without credentials.generate, and would `+
		`serve their volumes under any new Secret. If they have a Secret of yours, keep it or put `+
		`it back, and set credentials.generate=false.

For a new cluster, or to give all clients new credentials, remove the nodes. Their volumes stay, and
the pod of one that has data then says how to serve it:

  %[1]s delete statefulsets %[2]s %[2]s-witness --ignore-not-found --cascade=foreground

%[3]s`, r.kubectl(), r.Name, r.repeatSteps())
}

func (r *Release) errDerivedEdited() error {
	return fmt.Errorf(`%[3]s in the Secret %[2]s was edited, but the chart derives it from %[4]s. `+
		`Make the change there, so that no revoked password returns, and remove the derived file:

  %[1]s patch secret %[2]s -p '{"data": {"%[3]s": null}}'

%[5]s`, r.kubectl(), r.Name, insecureUsersKey, setup.UsersFile, r.repeatSteps())
}

func (r *Release) errUnknownPassword() error {
	return fmt.Errorf(`the password in the Secret %[1]s was edited, but the nodes would not `+
		`accept it. Put the former one back, or add the new one to the line of %[2]s in %[3]s of `+
		`the Secret %[4]s, as >PASSWORD. If replctl user rotate has set it, that line has no `+
		`effect: put # before it.

%[5]s`, r.secretName(appSecret), appUser, setup.UsersFile, r.Name, r.repeatSteps())
}

// remedies says what to do about Secrets that are gone, damaged, or do not belong together.
func (r *Release) remedies() string {
	return fmt.Sprintf(`Put back the saved Secrets:

  %[1]s replace --force -f %[2]s-saved.yaml

Or keep the data under new credentials. That stops the nodes, and all clients need the new ones:

  %[1]s delete secrets -l %[3]s=%[2]s
  %[4]s
  %[5]s

%[6]s`, r.kubectl(), r.Name, Label, r.adoptCommand(), r.restartCommand(), r.repeatSteps())
}

// repeatSteps says how to run the Job again.
func (r *Release) repeatSteps() string {
	return fmt.Sprintf(`Then repeat helm upgrade --install. Before you repeat kubectl apply, delete the Job:

  %[1]s delete jobs -l %[2]s

Helm shows this text as one line. To copy from it: %[1]s logs -l %[2]s --tail=-1`,
		r.kubectl(), r.jobSelector())
}

// errOtherAuthority is the refusal of a volume, while the Secrets are complete. mark is the
// [Annotation] of its claim.
func (r *Release) errOtherAuthority(claim, mark string) error {
	if mark == "" { // no Secret would match
		return fmt.Errorf(`the volume %s has data, but its claim does not say under which `+
			`credentials it has served. To serve it with those of the Secret %s:

  %s
  %s`, claim, r.Name, r.adoptCommand(), r.restartCommand())
	}
	// Saved Secrets may lack the keys of a later renewal or node, without which no pod starts.
	return fmt.Errorf(`the volume %[3]s has served under other credentials than those of the Secret `+
		`%[2]s. Put back the saved Secrets:

  %[1]s replace --force -f %[2]s-saved.yaml

Or serve the data with the present ones:

  %[4]s

Then let the Job bring the Secrets up to date: repeat helm upgrade --install without --wait, or
kubectl apply after %[1]s delete jobs -l %[5]s. Only when that has succeeded, restart the nodes:

  %[6]s`, r.kubectl(), r.Name, claim, r.adoptCommand(), r.jobSelector(), r.restartCommand())
}

// jobSelector selects the chart's Job, whose label is cut to the 63 characters that one may have.
func (r *Release) jobSelector() string { return fmt.Sprintf("app=%.63s", r.Name+"-credentials") }

func (r *Release) restartCommand() string {
	return fmt.Sprintf("%s delete pods -l app.kubernetes.io/name=repld,app.kubernetes.io/instance=%s",
		r.kubectl(), r.Name)
}

func (r *Release) adoptCommand() string {
	return fmt.Sprintf("%s annotate pvc -l app=%s --overwrite %s=%s",
		r.kubectl(), r.Name, Annotation, adopt)
}
