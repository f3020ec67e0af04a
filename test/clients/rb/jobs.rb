# Sidekiq, unmodified and with its defaults, on the socket that is the last argument. As a program this file adds jobs, numbers that it reads from standard input; sidekiq works on them.
ENV["REDIS_URL"] = "unix://" + ARGV.last
require "sidekiq"
$stdout.sync = true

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
