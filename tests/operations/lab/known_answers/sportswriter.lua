-- Answer: ap-bounded
-- The sportswriter needs bounded staleness.
workload { accept = "disk-loss" }
operation("score", 1, function(op)
  op.game = "runs/" .. math.random(1e6)
  op.runs = db.call("INCR", op.game)
end)
query("write", 999, function(op)
  op.game = "runs/" .. math.random(1e6)
  op.saw = tonumber(db.call("GET", op.game) or 0)
end)
invariant("at most 30 s old", function(ops)
  for _, b in ipairs(ops) do
    for _, a in ipairs(b.saw and ops or {}) do
      if a.runs and a.game == b.game and a.finish + 30 < b.start and a.runs > b.saw then
        violation("an old run is missing", a, b)
      end
    end
  end
end)
