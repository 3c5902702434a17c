//go:build e2e

package migrate

import (
	"testing"
)

func TestOttla(t *testing.T)          { fromOttla(newTrial(t)) }
func TestRestore(t *testing.T)        { restoreTopics(1)(newTrial(t)) }
func TestStandby(t *testing.T)        { loseRegion(1)(newTrial(t)) }
func TestKafka(t *testing.T)          { fromKafka(newTrial(t)) }
func TestQueues(t *testing.T)         { queuesFromKafka(newTrial(t)) }
func TestRunning(t *testing.T)        { keepRunning(newTrial(t)) }
func TestCluster(t *testing.T)        { throughCluster(newTrial(t)) }
func TestRestoreCluster(t *testing.T) { restoreTopics(3)(newTrial(t)) }
func TestStandbyCluster(t *testing.T) { loseRegion(2)(newTrial(t)) }
func TestMishaps(t *testing.T)        { surviveMishaps(newTrial(t)) }
func TestKafka23(t *testing.T)        { story("2.3.1")(newTrial(t)) }
func TestKafka26(t *testing.T)        { story("2.6.3")(newTrial(t)) }
func TestKafka28(t *testing.T)        { fromOldKafka(newTrial(t)) }
func TestKafka39(t *testing.T)        { fromSecuredKafka(newTrial(t)) }
func TestCost1000(t *testing.T)       { measureCost(1000)(newTrial(t)) }
func TestCost10000(t *testing.T)      { measureCost(10_000)(newTrial(t)) }
