-- Answer: ap-session
-- The radio reporter needs monotonic reads.
operation("score", 1, function(op)
  op.game = "runs/" .. math.random(1e6)
  op.runs = db.call("INCR", op.game)
end)
query("report", 999, function(op)
  op.game = "runs/" .. math.random(1e6)
  op.saw = tonumber(db.call("GET", op.game) or 0)
end)
invariant("the score never goes back", function(ops)
  for _, b in ipairs(ops) do
    for _, a in ipairs(b.saw and ops or {}) do
      if a.saw and a.game == b.game and a.user == b.user and a.id < b.id and a.saw > b.saw then
        violation("the score went back", a, b)
      end
    end
  end
end)
