-- capstan compare --workload=usernames --levels=all
workload { duration = "8s", rate = 20, network = { rtt = "40ms" } }

operation("register", 1, function(op)
  op.key = "user/" .. math.random(1000000)
  if db.read_for_update("GET", op.key) then return false end  -- declined: the name is taken
  db.call("SET", op.key, op.id)
end)

query("login", 9, function() db.call("GET", "user/" .. math.random(1000000)) end)

invariant("unique names", function(ops)
  local owner = {}
  for _, op in ipairs(ops) do
    if op.name == "register" and op.ok then
      if owner[op.key] then violation(op.key .. " has two owners", owner[op.key], op) end
      owner[op.key] = op
    end
  end
end)
