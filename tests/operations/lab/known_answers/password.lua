-- Answer: ap-quorum cp
-- A replaced password must fail at once. The measured latency decides between the two levels.
operation("change", 1, function(op)
  op.account = "password/" .. math.random(1e6)
  db.call("SET", op.account, op.id)
end)
query("login", 999, function(op)
  op.saw = tonumber(db.call("GET", "password/" .. math.random(1e6)))
end)
invariant("a replaced password never works", function(ops)
  for _, b in ipairs(ops) do
    for _, a in ipairs(b.saw and ops or {}) do
      if a.ok and a.account == ops[b.saw].account and ops[b.saw].ok
          and ops[b.saw].finish < a.start and a.finish < b.start then
        violation("an old password worked", a, b)
      end
    end
  end
end)
