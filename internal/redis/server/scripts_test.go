//go:build integration

package server

import (
	"bufio"
	"strings"
	"testing"
	"time"

	"repld/test/support/difftest"
)

// scripts are run here and by Redis, one after the other on the same keys.
var scripts = []string{
	"return 1", "return 1.9", "return -1.9", "return 'a'", "return true", "return false", "return nil", "return {1,2,'x',{3,nil,4}}", "return {}", "return {1,nil,2}", "return {ok='fine'}", "return {err='BAD thing'}",
	"return redis.status_reply('fine')", "return redis.error_reply('oops')", "return redis.error_reply('MY oops')", "return {KEYS[1],KEYS[2],ARGV[1],ARGV[2],ARGV[3]}", "return #ARGV",
	"return redis.call('set',KEYS[1],ARGV[1])", "return redis.call('get',KEYS[1])", "return redis.call('get','nothing')", "return type(redis.call('get','nothing'))", "return redis.call('incr',KEYS[1])",
	"return redis.pcall('incr',KEYS[1])", "return redis.pcall('incr',KEYS[1]).err", "return redis.call('set',KEYS[1],12)", "return redis.call('set',KEYS[1],12.5) and redis.call('get',KEYS[1])",
	"redis.call('set',KEYS[1],0.1+0.2); return redis.call('get',KEYS[1])", "redis.call('set',KEYS[1],1e20); return redis.call('get',KEYS[1])", "return redis.call('type',KEYS[1])", "return redis.call('type',KEYS[1]).ok",
	"return redis.call('rpush','l','a','b','c')", "return redis.call('lrange','l',0,-1)", "return #redis.call('lrange','l',0,-1)", "return redis.call('hset','h','f','v','g','w')", "return redis.call('hmget','h','f','nope','g')",
	"return redis.call('hmget','h','f','nope','g')[2]", "return redis.call('zadd','z',1.5,'m')", "return redis.call('zscore','z','m')", "return redis.call('multi')", "return redis.call('nosuch')", "return redis.call('get')",
	"return redis.call()", "return redis.call({})", "return redis.call('get', nil)", "return redis.call('multi')", "return redis.call('eval','return 1',0)",
	"local r = {} for i=1,3 do r[i]=i*i end return r", "return tostring(3.0)..tostring(2.5)..tostring(1/3)", "return tostring(1e15)..' '..tostring(12345678901234567890)", "return string.format('%5.2f|%d|%s|%x',1.234,42,'s',255)",
	"return {string.find('hello world','o w')}", "return {string.find('hello world','(o)(.)',6)}", "return string.match('key=value','(%w+)=(%w+)')", "return {string.gsub('hello world','o','0')}", "return {string.gsub('abc','%w','%0%0')}",
	"return {string.gsub('hello','(l+)',function(s) return '<'..s..'>' end)}", "return {string.gsub('$name is','%$(%w+)',{name='Lua'})}", "local t={} for k,v in string.gmatch('a=1, b=2','(%w+)=(%w+)') do t[#t+1]=k..v end return t",
	"return {string.find('a+b','+',1,true)}", "return string.match('  trim  ','^%s*(.-)%s*$')", "return string.match('2026-12-22','(%d+)-(%d+)-(%d+)')", "return {string.match('f(a(b)c)d','%b()')}", "return string.rep('ab',3)", "return ('x'):upper()",
	"return string.match('THE (quick) fox','%((%a+)%)')", "return {string.find('aXb','%u')}", "return {('x'):byte(1,-1)}", "return table.concat({1,2,3},',')", "local t={3,1,2} table.sort(t) return t", "local t={1,2,3} table.remove(t,1) return t",
	"return cjson.encode({1,2,3})", "return cjson.encode({a=1})", "return cjson.encode({})", "return cjson.encode({1,2,nil,4})", "return cjson.encode('a/b\"c\\n')", "return cjson.encode({[1]='a',[3]='c'})", "return cjson.encode(1/3)", "return cjson.encode(cjson.null)",
	"return cjson.decode('[1,2,{\"a\":null}]')[3].a == cjson.null", "return cjson.decode('{\"a\":[1,2.5,\"x\",true]}').a", "return cjson.encode(cjson.decode('{\"a\":[]}'))", "return cjson.encode({[100]=1})",
	"return cmsgpack.unpack(cmsgpack.pack({1,2,{a='b'},'x'}))", "return cmsgpack.pack(1,-1,200,70000,-40000,1.5,'s',true,nil,{1},{a=1})", "return {cmsgpack.unpack(cmsgpack.pack(1,'a',-7))}", "return cmsgpack.pack(string.rep('x',300))", "return {cmsgpack.unpack_one(cmsgpack.pack(5,6),1)}",
	"return struct.pack('>I2i4',513,-2)", "return {struct.unpack('>I2i4',struct.pack('>I2i4',513,-2))}", "return {struct.unpack('Bc0',struct.pack('Bc0',3,'abc'))}", "return struct.size('!4bi')", "return struct.pack('<dsh',1.5,'x',-1)",
	"return {bit.band(255,15),bit.bor(1,8),bit.bxor(3,1),bit.lshift(1,31),bit.rshift(-1,28),bit.arshift(-8,1),bit.bnot(0),bit.rol(1,33),bit.bswap(1)}", "return bit.tohex(255,4)",
	"return redis.sha1hex('')", "return redis.LOG_WARNING", "foo = 1", "return foo", "return math.floor(2.7)", "return {math.max(1,5,3), math.huge > 1}", "return {pcall(function() error('x') end)}", "return select('#',1,nil,3)", "return {unpack({1,2,3},2)}",
	"error('plain')", "error({err='CODE table'})", "local x = nil; return x.y", "return redis.call('set',KEYS[1],'x','nosuch')", "string.rep = nil", "return tonumber('0x10')", "return tonumber('abc')", "return {tonumber(nil) == nil, tonumber({}) == nil, tonumber('inf') == math.huge}", "return {tonumber('12'), tonumber('1e2'), tonumber('z',36)}",
	"return redis.call('echo','hi')", "return redis.call('ping')", "return redis.call('time')[1] ~= nil", "return redis.call('exists','l','h','none')", "return redis.call('object','encoding','l')", "return redis.call('scan',0,'count',1000)[1]",
	"redis.call('set','kept','1'); return redis.call('incr','l')", "return redis.call('get','kept')", "return loadstring('return 7')()", "#!lua\nreturn 5", "return _VERSION", "return type(io.read())", "local a,b = redis.call('get','kept'), 2 return {a,b}",
}

// TestScriptsEqualRedis compares the result of each script, byte for byte.
func TestScriptsEqualRedis(t *testing.T) {
	dialRedis := difftest.Redis(t)
	conn, err := dialRedis()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, path := startServer(t, Options{Backend: newFake(t)})
	here, redis := dial(t, path), &peer{t, conn, bufio.NewReader(conn)}
	for _, s := range scripts {
		line := encode("EVAL", s, "2", "k1", "k2", "10", "a b")
		here.send(line)
		redis.send(line)
		got, want := here.reply(), redis.reply()
		if got != want {
			t.Errorf("%s\n  here:  %q\n  redis: %q", s, got, want)
		}
	}
}

// An endless script is aborted and its writes are discarded. Other clients continue.
func TestScriptTimeout(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t), ScriptLimit: 100 * time.Millisecond})
	p := dial(t, path)
	for _, s := range []string{
		"redis.call('set','x','1') while true do end",
		"redis.call('set','x','1') while true do pcall(function() while true do end end) end",
		"redis.call('set','x','1') return string.find(string.rep('a',5000), string.rep('a*',30)..'b')",
	} {
		p.send(encode("EVAL", s, "0"))
		if got := p.reply(); !strings.HasPrefix(got, "-ERR the script ran for too long") {
			t.Errorf("%s: %s", s, got)
		}
	}
	if got := p.do("EXISTS x"); got != ":0" {
		t.Errorf("what it wrote is there: %s", got)
	}
	other := dial(t, path)
	p.send(encode("SCRIPT", "KILL"))
	if got := p.reply(); got != "-NOTBUSY No scripts in execution right now." {
		t.Errorf("kill: %s", got)
	}
	if got := other.do("PING"); got != "+PONG" {
		t.Error(got)
	}
}

// Another server with the same state finds a script by its SHA-1, as after a failover.
func TestScriptsArePersistent(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	p := dial(t, path)
	const sha = `"e0e1f9fabfc9d4800c877a703b823ac0578ff8db"` // of "return 1"
	p.send(encode("SCRIPT", "LOAD", "return 1") + encode("EVAL", "return ARGV[1]", "0", "x"))
	if got := p.reply() + p.reply(); got != sha+`"x"` {
		t.Fatal(got)
	}
	_, path = startServer(t, Options{Backend: f})
	q := dial(t, path)
	if got := q.do("EVALSHA " + strings.Trim(sha, `"`) + " 0"); got != ":1" {
		t.Errorf("a loaded script: %s", got)
	}
	if got := q.do("EVALSHA_RO 098e0f0d1448c0a81dafe820f66d460eb09263da 0 y"); got != `"y"` {
		t.Errorf("one that was run: %s", got)
	}
	if got := q.do("FLUSHALL") + q.do("SCRIPT EXISTS "+strings.Trim(sha, `"`)); got != "+OK[:1]" {
		t.Errorf("after FLUSHALL: %s", got)
	}
	if got := q.do("SCRIPT FLUSH") + q.do("EVALSHA "+strings.Trim(sha, `"`)+" 0"); got != "+OK-NOSCRIPT No matching script. Please use EVAL." {
		t.Errorf("after SCRIPT FLUSH: %s", got)
	}
}
