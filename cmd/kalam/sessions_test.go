package main

func sessionSettings() (all []setting) {
	for name, value := range map[string]string{
		"enabled": "true", "signup_role": `"member"`, "idle_timeout": `"1h"`, "token_lifetime": `"1m"`, "address_signups": "1", "address_signins": "1",
	} {
		all = append(all, setting{"sessions." + name, value, func(s *served) { s.want(s.statement(`SELECT * FROM system.settings`), "sessions."+name) }})
	}
	return all
}
