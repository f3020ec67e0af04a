# Runs the first part of Redis' unit/acl. The later parts restart the server with other files.
#
# ACL SETUSER and ACL DELUSER reach the node as they are, with two adaptations:
#
# - repld closes the connections of a user whose permissions change, or who loses the password of
#   the login. The client then logs in again, as default if no password of its user works any more.
# - An enabled user needs a password, so nopass becomes the password "adapter", which then replaces
#   an empty password in AUTH.

set ::login default
set ::selected 9
set ::passwords {}
set ::nopass {}

proc log_in_again_if_closed {} {
    if {![catch {send_command ping} reply] || [string match NOPERM* $reply]} return
    reconnect
    send_command select $::selected
    foreach password $::passwords {
        if {![catch {send_command auth $::login $password}]} return
    }
    set ::login default
}

rename r send_command
proc r {args} {
    switch -glob -nocase -- [join [lrange $args 0 1]] {
        "acl setuser" {
            set name [lindex $args 2]
            if {"nopass" in $args && $name ne "default"} {
                set args [lmap rule $args {expr {$rule eq "nopass" ? ">adapter" : $rule}}]
                lappend ::nopass $name
            }
            set reply [send_command {*}$args]
            if {$name eq $::login} log_in_again_if_closed
            return $reply
        }
        "select *" {
            send_command {*}$args
            set ::selected [lindex $args 1]
            return OK
        }
        "auth *" {
            lassign $args command name password
            if {$name in $::nopass && $password eq ""} {
                set password adapter
            } elseif {$name in $::nopass} {
                # This test fails below, but later ones rely on its login.
                send_command auth [set ::login $name] adapter
                lappend ::passwords adapter
            }
            set reply [send_command $command $name $password]
            set ::login $name
            set ::passwords [linsert $::passwords 0 $password]
            return $reply
        }
    }
    send_command {*}$args
}

set f [open tests/unit/acl.tcl]
set unit [read $f]
close $f
eval [string map {" external:skip" ""} [string range $unit 0 [string first "\n\}\n" $unit]+1]]
