-- Answer: ap-quorum cp
-- The umpire needs every completed write. The measured latency decides between the two levels.
operation("score", 1, function(op)
  op.game = "runs/" .. math.random(1e6)
  op.runs = db.call("INCR", op.game)
end)
query("decide", 999, function(op)
  op.game = "runs/" .. math.random(1e6)
  op.saw = tonumber(db.call("GET", op.game) or 0)
end)
invariant("the score is current", function(ops)
  for _, b in ipairs(ops) do
    for _, a in ipairs(b.saw and ops or {}) do
      if a.runs and a.game == b.game and a.finish < b.start and a.runs > b.saw then
        violation("a run is missing", a, b)
      end
    end
  end
end)
