package formats

import (
	"theseus/upgrade/review/internal/input"
	"theseus/upgrade/review/internal/launch"
	"theseus/upgrade/review/internal/rules"
	"theseus/upgrade/review/internal/shell"
)

// pipeline reads the commands of a CI's file, each job as a script of its own.
func (s distro) pipeline(top input.Node) {
	jobs := top.At("jobs")
	if jobs.Node == nil {
		jobs = top
	}
	for _, job := range jobs.Pairs() {
		r := shell.NewScript(s.Pass, &launch.Launch{Script: true}, nil)
		var texts []input.Word
		for _, key := range []string{"before_script", "script", "after_script"} {
			texts = append(texts, job.At(key).Words()...)
		}
		for _, step := range job.At("steps").List() {
			texts = append(texts, step.At("run").Words()...)
		}
		for _, t := range texts {
			r.AddText(t)
		}
		rules.Commands(r)
	}
}
