-- Answer: cp
-- Reads that are monotonic across users need linearizability. A quorum does not give it.
operation("score", 1, function(op)
  op.game = "runs/" .. math.random(1e6)
  op.runs = db.call("INCR", op.game)
end)
query("show", 999, function(op)
  op.game = "runs/" .. math.random(1e6)
  op.saw = tonumber(db.call("GET", op.game) or 0)
end)
invariant("no board is behind an earlier one", function(ops)
  for _, b in ipairs(ops) do
    for _, a in ipairs(b.saw and ops or {}) do
      if a.saw and a.game == b.game and a.finish < b.start and a.saw > b.saw then
        violation("the score went back", a, b)
      end
    end
  end
end)
