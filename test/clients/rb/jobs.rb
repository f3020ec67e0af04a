# Sidekiq, unmodified and with its defaults. As a program this file adds jobs, numbers that it reads
# from standard input; sidekiq works on them. The last argument is the path of a socket, or HOST:PORT.
# The credentials, if there are any, are in the environment. REDIS_CA turns on TLS.
require "openssl"
require "sidekiq"
$stdout.sync = true

redis = {url: "unix://" + ARGV.last, username: ENV["REDIS_USERNAME"], password: ENV["REDIS_PASSWORD"]}.compact
tcp = !ARGV.last.start_with?("/")
redis[:url] = "redis://" + ARGV.last if tcp
if tcp && ENV["REDIS_CA"]
  redis[:url] = "rediss://" + ARGV.last
  redis[:ssl_params] = {
    ca_file: ENV["REDIS_CA"],
    cert: OpenSSL::X509::Certificate.new(File.read(ENV["REDIS_CERT"])),
    key: OpenSSL::PKey.read(File.read(ENV["REDIS_KEY"]))
  }
end
Sidekiq.redis = redis

class Job
  include Sidekiq::Worker

  def perform(n)
    $stdout.write("done #{n}\n")
  end
end

if $PROGRAM_NAME == __FILE__
  while (line = $stdin.gets)
    begin
      Job.perform_async(Integer(line))
      puts "added #{line}"
    rescue => e
      puts "failed #{line.chomp} #{e.message.tr("\n", " ")}"
    end
  end
end
