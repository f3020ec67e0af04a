# Runs the first part of Redis' unit/acl. The later parts restart the server with other files.
#
# Clients of repld cannot change users, so ACL SETUSER and ACL DELUSER become edits of the ACL file
# and a reload. A reload disconnects a changed user, so the client then logs in again. For that, every
# user has the extra password "adapter", which also cancels nopass.

set ::users {}
set ::login default
set ::selected 9

proc contents {path} {
    set f [open $path]
    try { return [read $f] } finally { close $f }
}

proc reload_results {} {
    regexp -all -inline -line {users (?:not )?reloaded.*} [contents $::env(NODE_DIR)/log]
}

proc reload_users {users} {
    set f [open $::env(NODE_DIR)/users.acl w]
    dict for {name rules} $users { puts $f "user $name [join $rules] >adapter" }
    close $f
    set before [llength [reload_results]]
    exec sh -c "kill -HUP $::env(NODE_PID)"
    wait_for_condition 2000 5 {[llength [reload_results]] > $before} else { error "no reload" }
    set result [lindex [reload_results] end]
    if {[string match "users not*" $result]} { error "Error in ACL SETUSER modifier: $result" }
    set ::users $users
    if {![string match "*connections_closed=0" $result]} {
        reconnect
        send_command select $::selected
        catch {send_command auth $::login adapter}
    }
}

rename r send_command
proc r {args} {
    set users $::users
    switch -glob -nocase -- [join [lrange $args 0 1]] {
        "acl setuser" {
            dict lappend users [lindex $args 2] {*}[lrange $args 3 end]
            reload_users $users
            return OK
        }
        "acl deluser" {
            reload_users [dict remove $users [lindex $args 2]]
            return [dict exists $users [lindex $args 2]]
        }
        "select *" {
            send_command {*}$args
            set ::selected [lindex $args 1]
            return OK
        }
        "auth *" {
            set name [lindex $args 1]
            if {[dict exists $users $name] && "nopass" in [dict get $users $name]} {
                # This test fails below, but later ones rely on its login.
                send_command auth [set ::login $name] adapter
            }
            set reply [send_command {*}$args]
            set ::login $name
            return $reply
        }
    }
    send_command {*}$args
}

set unit [contents tests/unit/acl.tcl]
eval [string map {" external:skip" ""} [string range $unit 0 [string first "\n\}\n" $unit]+1]]
